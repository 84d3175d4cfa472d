package ipvsadm_test

import (
	"reflect"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
)

// TestHarmlessOptions has scripts whose options and aliases make no difference to the table. None is a reason to refuse.
func TestHarmlessOptions(t *testing.T) {
	want, _ := read(t, "ipvsadm -A -f 1")
	for _, text := range []string{
		"set -k; m 1",
		"set +B; m 1",
		"shopt -s compat43 extdebug localvar_inherit; shopt -u patsub_replacement extquote; m 1",
		"grep -q a b && set -n; m 1",
		"m 1; set -n; m 2",
		"m 1; set -t",
		"shopt -s $OPTIONS; m 1",
		"grep -q a b && shopt -s lastpipe; echo a | grep a; m 1",
		"shopt -s expand_aliases; alias ll='ls -l' log='logger -t $0'\nll; log up; m 1",
		`shopt -s nocasematch; l=1,; for i in ${l//,/ }; do m $i; done`,
		`shopt -s nocasematch; case 1 in [[:digit:]]) m 1;; esac`,
		`tail -f log & p=$!; kill $p; wait $p; m 1`,
		`set -u; a=(); m 1 ${a[*]} ${a[@]+"${a[@]}"}; echo ${#a[@]} ${!a[@]}`,
		`set -u; f() { local x; declare -a a; m 1 ${x-} ${x:+a} $* "${a[@]}"; }; f`,
		`set -u; declare -A w; w[a]=1; [[ -v w[b] ]]; m ${w[a]} ${w[b]:-} ${w[b]+x}`,
		`set -u; declare -A w; for k in "${!w[@]}"; do :; done; m 1`,
		`set -u; x=; : ${y:=1}; n=y; m ${!n} $x`,
		`set -u; f() { m ${1:-1} ${2+x} ${3:+"$3"} ${4:+-s $4}; }; f`,
		`set -u; unset x; m 1 ${x:+-s $x} ${x+"$x"}`,
		`set -u; unset x; y=1; m ${y:-$x}`,
		`set -u; f() { [ $# -gt 1 ] && echo $2; [[ $# -gt 1 && $2 = a ]]; m $1; }; f 1`,
		`set -u; f() { echo $2 | grep a; m $1; }; f 1`,
		`set -u; f() { local n; let n=1; m $n; }; f`,
		`set -u; f() { local a; a+=1; m $a; }; f`,
		`set -u; echo $$ $0 $RANDOM $LINENO $-; m 1`,
		`declare -A w; a=(2 1 3); i=1; m ${a[i--]}`,
		`declare -A w; a=(2 1 3); n=3; m ${a[${n}-2]}`,
		`declare -A w; a=([2-1]=1); m ${a[1]}`,
		`set -eo pipefail; echo 1 2 | while read a; do [ "$a" = 3 ] && echo; :; done | grep a; m 1`,
	} {
		im, err := ipvsadm.ReadImport([]byte("m() { ipvsadm -A -f \"$@\"; }\n"+text+"\n"), "lvs", nil)
		if err != nil || !reflect.DeepEqual(im.Document, want) {
			t.Errorf("%q: %v, services %v", text, err, im.Document.Services)
		}
	}
}
