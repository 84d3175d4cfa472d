package ipvsadm_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
)

// TestOptionsAgreeWithBash has scripts that call m with the marks of their services.
func TestOptionsAgreeWithBash(t *testing.T) {
	for _, text := range []string{
		`shopt -s nocasematch; case NAT in nat) m 1;; *) m 2;; esac; [[ Tun == t* ]] && m 3; [[ A != a ]] && m 4; [ A = a ] || m 5`,
		`shopt -qs extglob nocasematch; shopt -u nocasematch; case A in a) m 1;; *) m 2;; esac`,
		`(shopt -s nocasematch); case A in a) m 1;; *) m 2;; esac`,
		`grep -q a b && shopt -s nocasematch; case a in a) m 1;; esac`,
		`false | true && m 1; set -o pipefail; false | true || m 2; false | true | true || m 3; set +o pipefail; false | true && m 4`,
		`shopt -so pipefail; false | true || m 1`,
		`set -e; false | true; true | false | true; m 1`,
		`f() { local -; set -o pipefail; }; f; false | true && m 1`,
		`n=1; echo 2 | read n; m $n; shopt -s lastpipe; echo 3 | read n; m $n; seq 4 5 | while read i; do n=$i; done; m $n`,
		`set -f; for i in '*' a; do case $i in a) m 1;; *) m 2;; esac; done`,
		`shopt -s xpg_echo; echo '-A -f 1\n-A -f 2' | ipvsadm -R`,
		`shopt -s nullglob; a=(1 2); for i in ${a[@]}; do [ $i = 1 ] && m $i; done; ipvsadm -A -t "[2001:db8::1]:80"`,
		`set -euo pipefail; a=(); f() { m "${2:-1}" "${a[@]}" "$@"; }; f; ((n = 2)); m $n; read x y <<<3; m $x$y`,
		`IFS=,; l=1,2; for i in $l; do m $i; done; unset IFS; l='3 4'; for i in $l; do m $i; done; IFS=: read a b <<<5:6; m $b`,
		`IFS=$'\n\t'; l='1 2'; for i in $l; do m 3; done; a=(4 5); IFS=; m "${a[*]}"`,
		`alias grep='grep -i'; shopt -s expand_aliases` + "\ngrep a; m 1",
		`declare -A w=([192.0.2.1]=1 [192.0.2.1:80]=2 [web-1]=3 [2001:db8::1]=4 [[2001:db8::1]:80]=5); for k in "${!w[@]}"; do m ${w[$k]}; done`,
		`declare -A w; a=192.0.2.1; w[$a:80]=1; w[${a}.x]=2; w[a.b]=3; m "${w[192.0.2.1:80]}"; m ${w[$a.x]}; m ${w[a.b]:-9}`,
		`declare -A w; a=(1 2 3); i=2; a[i-1]=7; m ${a[i-1]}; m ${a[-1]}; m ${a[$i-2]}`,
		`i=0; while :; do i=$((i+1)); [ $i = 200 ] && break; done; m $i`,
		`i=0; while :; do i=$((i+1)); [ $i = 70 ] && m 1; [ $i = 200 ] && m 2 && exit; done`,
		`f() { while :; do ((++i > 99)) && return; done; }; i=0; f; m $i`,
		`for j in 1 2; do i=0; while :; do ((++i > 99)) && continue 2; done; done; m $i`,
		`i=0; (while :; do ((++i > 99)) && exit; done); m 1`,
		`seq 99 | while read i; do [ $i = 99 ] && m $i; done`,
		`for ((i = 0; i < 300; i++)); do :; done; m $i`,
	} {
		text = "m() { ipvsadm -A -f $1; }\n" + text + "\n:\n"
		want, _ := read(t, runInBash(t, text))
		im, err := ipvsadm.ReadImport([]byte(text), "lvs", nil)
		if err != nil || len(want.Services) == 0 || !reflect.DeepEqual(im.Document, want) {
			t.Errorf("%s%v\ngot  %+v\nwant %+v", text, err, im.Document.Services, want.Services)
		}
	}
}

func TestScriptsThatNeverEnd(t *testing.T) {
	want, _ := read(t, add)
	const unreached = "\nipvsadm -C"
	for _, text := range []string{
		"while :; do sleep 60; done" + unreached,
		"while :; do :; done" + unreached,
		"until false; do date; ipvsadm -Ln; sleep 1; done" + unreached,
		"for ((;;)); do sleep 1 & wait $!; done" + unreached,
		"while sleep 5; do n=$((${n:-0}+1)); echo $n; continue; done" + unreached,
		"while true; do pgrep web || exit 1; sleep 1; done",
		"while true; do [ -f /run/stop ] && exit 0; sleep 1; done",
		"while :; do while :; do sleep 1; done; done" + unreached,
		"idle() { while [ 1 ]; do sleep 1; done; }; (idle)" + unreached,
		"trap 'ipvsadm -C; exit' TERM; up=1; while [ $up = 1 ]; do sleep 1; done" + unreached,
		"sleep infinity" + unreached,
		"exec tail -f /dev/null" + unreached,
		"sleep infinity & wait $!" + unreached,
		"ipvsadm -C; while :; do sleep 1; done &\ntimeout 1 sleep inf; " + add,
	} {
		im, err := ipvsadm.ReadImport([]byte(add+"\n"+text), "lvs", nil)
		if err != nil || !reflect.DeepEqual(im.Document, want) || !strings.Contains(fmt.Sprint(im.Notes), "lvs:2: this never ends") {
			t.Errorf("%q: %v, services %v, notes %v", text, err, im.Document.Services, im.Notes)
		}
	}
}

func TestScriptRefusalsNameTheirCause(t *testing.T) {
	for _, test := range [][2]string{
		{"set -n\n" + add, "option noexec"},
		{"#!/bin/bash -t\n" + add, "option onecmd"},
		{"set +B\nfor i in {1,2}; do ipvsadm -A -f $i; done", "option braceexpand"},
		{"#!/bin/sh\nf() { " + add + "; }\nalias g=f\ng", "aliases"},
		{"set -u; unset x\n" + add + "$x", "unbound variable"},
		{"set -eo pipefail; false | true\n" + add, "set -e ends the script"},
		{"set -e; shopt -s inherit_errexit; x=$(false; echo 1)\n" + add, "set -e ends the script"},
		{"shopt -s nullglob\nipvsadm -A -t [2001:db8::1]:80", "nullglob"},
		{"shopt -s nocasematch; x=A\nipvsadm -A -f ${x/a/1}", "nocasematch"},
		{"a && shopt -s nocasematch\ncase A in a) " + add + ";; esac", "the result of a"},
		{"#!/bin/sh\nalias add='$ADM -A'\nadd -f 1", "aliases"},
		{"trap '" + add + "' EXIT", `"trap" may change the table`},
		{add + "\nwhile :; do ping a || ipvsadm -C; done", "the result of ping"},
		{"for i in 1\u00a0; do :; done; for\u00a0i in 1; do\n:\ndone", "line 1 has a no-break space"},
		{"echo 'so\u00a0far' # “good”\nif true; then\u200b\n:\nfi", "line 2 has an invisible character (U+200B)"},
		{"A=“it's”\n" + add, "line 1 has a typographic quote"},
		{"\u2003V=192.0.2.1\nipvsadm -A -t $V:80", "line 1 has a no-break space or other special space (U+2003)"},
	} {
		if got := refusal(t, test[0]); !strings.Contains(got, test[1]) {
			t.Errorf("%q: %s\nwant %s", test[0], got, test[1])
		}
	}
}
