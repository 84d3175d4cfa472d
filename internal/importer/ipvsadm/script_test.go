package ipvsadm_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// scripts returns the names and texts of the start scripts in testdata.
func scripts(t testing.TB) (names, texts []string) {
	data, err := os.ReadFile("testdata/scripts.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range strings.Split("\n"+string(data), "\n== ")[1:] {
		name, text, _ := strings.Cut(part, "\n")
		names, texts = append(names, name), append(texts, text+"\n")
	}
	return names, texts
}

// runInBash runs a script with fake programs, and returns the commands that ipvsadm got.
func runInBash(t *testing.T, text string) string {
	bash := testenv.Program(t, "bash")
	bin, err := os.MkdirTemp("", "bin") // the name of t.TempDir may have characters that need quotes
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(bin)
	fakes := map[string]string{
		"ipvsadm":         `case $1 in -R|--restore) cat;; *) echo "$*";; esac >>` + bin + "/log",
		"ipvsadm-restore": "ipvsadm -R",
		"sudo":            `[ "$1" = -u ] && shift 2; "$@"`,
		"which":           `echo ` + bin + `/$1`,
		"id":              "echo 0",
		"functions":       "",
	}
	for _, name := range strings.Fields("ifconfig ip iptables sysctl modprobe logger touch date grep") {
		fakes[name] = ""
	}
	for _, name := range []string{"cat", "seq"} {
		path := testenv.Program(t, name)
		fakes[name] = path + ` "$@"`
	}
	for name, body := range fakes {
		if err := os.WriteFile(filepath.Join(bin, name), []byte("#!"+bash+"\n"+body+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	// The script must not reach this host's programs and files.
	text = regexp.MustCompile(`(/usr)?/sbin/|/(proc|etc|var)/([\w.]+/)*`).ReplaceAllLiteralString(text, bin+"/")
	cmd := exec.CommandContext(t.Context(), bash, "--norc", "-c", text, "lvs", "start")
	cmd.Dir, cmd.Env = bin, []string{"PATH=" + bin}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	log, err := os.ReadFile(filepath.Join(bin, "log"))
	if err != nil {
		t.Fatal(err)
	}
	return string(log)
}

func TestScriptsAgreeWithBash(t *testing.T) {
	names, texts := scripts(t)
	for i, text := range texts {
		t.Run(names[i], func(t *testing.T) {
			want, _ := read(t, runInBash(t, text))
			if len(want.Services) == 0 {
				t.Fatal("bash set up no service")
			}
			for _, form := range []string{text, "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"), text + "# caf\xe9\n"} {
				im, err := ipvsadm.ReadImport([]byte(form), "lvs", nil)
				if err != nil || im.LeftOut > 0 || !reflect.DeepEqual(im.Document, want) {
					t.Fatalf("%v, notes %v\ngot  %+v\nwant %+v", err, im.Notes, im.Document, want)
				}
			}
		})
	}
}

// add is a command that adds a service.
const add = "ipvsadm -A -t 192.0.2.1:80"

// TestReadOneService has inputs that give the service of add and nothing else, and their notes.
func TestReadOneService(t *testing.T) {
	want, _ := read(t, add)
	for _, test := range [][2]string{
		{"\ufeff-A -t 192.0.2.1:80\n", ""},
		{"-A -t 192.0.2.1:80\t# web\n", ""},
		{"-A \\\n -t 192.0.2.1:80\n", ""},
		{"sudo " + add, ""},
		{"V=192.0.2.1\nipvsadm -A -t $V:80", ""},
		{"case $1 in\nstart) " + add + ";;\nstop) ipvsadm -C;;\nesac", "rules:1: the import reads the script as if it were called with the argument start"},
		{"ifconfig a b\n" + add + "\n/sbin/ifconfig c d", "rules:1: not imported: ifconfig (also in line 3)"},
		{"echo 1 >/proc/sys/net/ipv4/ip_forward\n" + add, "rules:1: not imported: output to /proc/sys/net/ipv4/ip_forward"},
		{"ipvsadm -A -t ${HOME:-192.0.2.1}:80", "rules:1: the import takes the default for $HOME, which the script does not set"},
		{"[ -f /run/lvs ] && exit\n" + add, "rules:1: the import assumes that the script does not end here"},
		{". ./vars\nV=192.0.2.1\nipvsadm -A -t $V:80", "rules:1: not read: ./vars; any ipvsadm commands in it are missing"},
		{"ipvsadm -A -f 1\nipvsadm -C\n" + add, "rules:2: this deletes the services of the commands before it (1)"},
		{"ipvsadm -L -t 192.0.2.1:80 || " + add, "rules:1: not imported: ipvsadm -L"},
		{"[ -f /run/lvs ] && ipvsadm -C\n" + add, "rules:1: not imported: ipvsadm -C"},
		{"ipvsadm -E -t 192.0.2.1:80 -s rr || " + add, "rules:1: No such service"},
		{"ipvsadm -R <<E\n-A -t 192.0.2.1:80\n-D -f 1\nE", "rules:3: No such service"},
		{"while true; do ping a && break; done\n" + add, "rules:1: not imported: ping"},
		{"f() { [ -f a ] || return; x=1; }; f\n" + add, ""},
		{"$'\\e[2Jrm' x\n" + add, `rules:1: not imported: \x1b[2Jrm`},
	} {
		doc, said := read(t, test[0])
		if got := strings.Join(said, "\n"); got != test[1] || !reflect.DeepEqual(doc, want) {
			t.Errorf("%q: services %v, notes %q, want %q", test[0], doc.Services, got, test[1])
		}
	}
}

// refusal returns the error about text, which must have one.
func refusal(t *testing.T, text string) string {
	t.Helper()
	im, err := ipvsadm.ReadImport([]byte(text), "lvs", nil)
	if !errors.Is(err, ipvs.ErrInvalid) {
		t.Errorf("%.200q: error %v, services %d, notes %v", text, err, len(im.Document.Services), im.Notes)
		return ""
	}
	return err.Error()
}

// TestScriptUnknowns has scripts whose last line cannot be evaluated.
func TestScriptUnknowns(t *testing.T) {
	t.Setenv("VIP", "192.0.2.1")
	const use = "\nipvsadm -A -t $VIP:80"
	for _, test := range [][2]string{
		{use, "$VIP, which the script does not set"},
		{"VIP=$(hostname -i)" + use, "the output of hostname (line 1)"},
		{"VIP=`cat /etc/vip | head -1`" + use, "the output of head"},
		{"VIP=$(</etc/vip)" + use, "another file"},
		{"VIP=$2" + use, "an argument of the script"},
		{"VIP=$1" + use, "the argument of the script"},
		{"VIP=~root" + use, "$HOME root"},
		{"read VIP" + use, "standard input"},
		{". /etc/lvs.conf" + use, "may come from /etc/lvs.conf"},
		{"VIP=192.0.2.1; . /etc/default/lvs" + use, "/etc/default/lvs"},
		{"VIP=192.0.2.1; [ -f a ] && VIP=192.0.2.2" + use, "the test -f a (line 1)"},
		{"VIP=192.0.2.1; f() { a || return; VIP=192.0.2.2; }; f" + use, "the result of a"},
		{"if ping a; then\n" + add + "; fi", "the result of ping (line 1)"},
		{"if ping a; then :; else\n" + add + "; fi", "the result of ping"},
		{"case $(hostname) in lb1)\n" + add + ";; esac", "the output of hostname"},
		{"for i in 1 2; do ping $i || continue\n" + add + "; done", "the result of ping"},
		{"for i in 1 2; do ping $i && break; done\nipvsadm -A -f $i", "the result of ping"},
		{"for f in /etc/lvs/*; do\n" + add + "; done", "the files that match"},
		{"n=0; while a; do [ $n = 1 ] && " + add + "; n=1; done", "whether this ipvsadm command runs"},
		{add + "\n[ -f a ] && exit 0\nipvsadm -A -f 1", "the test -f a (line 2)"},
		{"if a; then f() { " + add + "; }; else f() { :; }; fi; f", "the result of a"},
		{"{ a && echo -A -f 1; } | ipvsadm -R", "which rules"},
		{"ipvsadm -R < /etc/ipvsadm.rules", "the file /etc/ipvsadm.rules"},
		{"cat /etc/rules | ipvsadm-restore", "the output of cat"},
		{"$ADM -A -f 1", "which program"},
		{"declare -A w\nx=$((w[192.0.2.1]))", "put it in quotes"},
		{". ./lvs.conf; VIP+=1" + use, "./lvs.conf"},
		{". ./lvs.conf; VIP+=(192.0.2.1)" + use, "./lvs.conf"},
		{"eval $x", `"eval" may change the table`},
		{"ssh lb2 '" + add + "'", `"ssh" may change the table`},
		{"echo " + add + " | sh", `"sh" may change the table`},
		{"ipvsamd -A -t 192.0.2.1:80", `"ipvsamd" may change the table`},
		{"ipvsadm\u00a0-A -f 1", "no-break space"},
		{"set -e\nipvsadm -D -f 1", "set -e ends the script"},
		{add + "\nif true; then", "nor a valid shell script"},
	} {
		line := fmt.Sprintf("lvs:%d: ", strings.Count(test[0], "\n")+1)
		if got := refusal(t, test[0]); !strings.HasPrefix(got, line) || !strings.Contains(got, test[1]) {
			t.Errorf("%q: %s\nwant %s and %s", test[0], got, line, test[1])
		}
	}
}

// manyRules returns rules with the given number of services and of real servers in each, in descending order.
func manyRules(prefix string, services, servers int) string {
	var b strings.Builder
	for s := services; s > 0; s-- {
		fmt.Fprintf(&b, "%s-A -f %d\n", prefix, s)
		for d := servers; d > 0; d-- {
			fmt.Fprintf(&b, "%s-a -f %d -r 10.1.%d.%d:80 -m -w 1\n", prefix, s, d>>8, d&255)
		}
	}
	return b.String()
}

// TestReadIsLinear compares allocated bytes, which unlike time do not depend on the machine's load.
func TestReadIsLinear(t *testing.T) {
	for _, prefix := range []string{"", "sudo ipvsadm "} {
		cost := func(servers int) uint64 {
			text := manyRules(prefix, 1, servers)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			if doc, _ := read(t, text); len(doc.Services[0].Destinations) != servers {
				t.Errorf("%d real servers, want %d", len(doc.Services[0].Destinations), servers)
			}
			runtime.ReadMemStats(&after)
			return after.TotalAlloc - before.TotalAlloc
		}
		if small, large := cost(1000), cost(10_000); large > 12*small {
			t.Errorf("%q: %d bytes for 1,000 real servers, %d for 10,000", prefix, small, large)
		}
	}
}

// cpuTime returns the nanoseconds that this process has run.
func cpuTime(b *testing.B) int64 {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return usage.Utime.Nano() + usage.Stime.Nano()
}

func BenchmarkRead(b *testing.B) {
	for _, form := range [][2]string{{"rules", ""}, {"script", "sudo ipvsadm "}} {
		for _, size := range [][2]int{{1, 1000}, {1, 10_000}, {500, 3}, {5000, 3}} {
			data := []byte(manyRules(form[1], size[0], size[1]))
			b.Run(fmt.Sprintf("%s/services=%d/servers=%d", form[0], size[0], size[1]), func(b *testing.B) {
				b.ReportAllocs()
				start := cpuTime(b)
				for b.Loop() {
					if _, err := ipvsadm.ReadImport(data, "rules", nil); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(cpuTime(b)-start)/float64(b.N), "cpu-ns/op")
			})
		}
	}
}

func TestReadRefusesWhatIsNotText(t *testing.T) {
	for text, want := range map[string]string{
		"# web\r-A -t 192.0.2.1:80\r": "has lines that end with CR alone",
		"-\x00C\x00":                  "save it as UTF-8",
	} {
		if got := refusal(t, text); !strings.Contains(got, want) {
			t.Errorf("%q: %s\nwant %s", text, got, want)
		}
	}
}

func TestReadLimits(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	const steps, depth = "limit of 1000000 steps", "deeper than the limit of 200"
	for _, test := range [][2]string{
		{manyRules("", 1, ipvs.MaxServiceDestinations+1), "limit of 10000 real servers"},
		{manyRules("", ipvs.MaxServices+1, 0), "limit of 20000 services"},
		{strings.Repeat("-C\n", 250_001), "limit of 250000 lines"},
		{strings.Repeat("-x\n", 1001), "limit of 1000 commands"},
		{"a=1 #" + strings.Repeat("x", 1<<20), "limit of 1 MiB"},
		{"for i in {0..1000}; do c$i; done", "limit of 1000 different"},
		{strings.Repeat("#", 32<<20+1), "limit of 32 MiB"},
		{"while :; do ipvsadm -C; done", steps},
		{"a=x; while :; do a=$a$a; done", steps},
		{"echo {1..999}{1..999}{1..999}", steps},
		{"echo $(seq 2000000000)", steps},
		{"a=$(seq 9999); echo ${a//?/$a}", steps},
		{"f() { f; }; f", depth},
		{"echo $((" + strings.Repeat("1+", 5000) + "1))", depth},
	} {
		if got := refusal(t, test[0]); !strings.Contains(got, test[1]) {
			t.Errorf("%.60q: %s\nwant %s", test[0], got, test[1])
		}
	}
}

// checkAnyInput checks that text gives a valid table or an error, and messages without control characters.
func checkAnyInput(t *testing.T, text string) {
	im, err := ipvsadm.ReadImport([]byte(text), "lvs", fewNames{})
	if err != nil && !errors.Is(err, ipvs.ErrInvalid) {
		t.Fatalf("%q: %v", text, err)
	}
	if said := fmt.Sprint(err, im.Notes); strings.ContainsAny(said, "\x1b\r\a\u009b") {
		t.Fatalf("%q: control character in %q", text, said)
	}
	if _, err := im.Document.Table(); err != nil {
		t.Fatalf("%q: the table is invalid: %v", text, err)
	}
}

func FuzzScript(f *testing.F) {
	_, texts := scripts(f)
	for _, text := range texts {
		f.Add(text)
	}
	f.Fuzz(checkAnyInput)
}

// TestFuzzScriptSeeded is a short run of FuzzScript that is the same each time: it exchanges words between scripts.
func TestFuzzScriptSeeded(t *testing.T) {
	_, texts := scripts(t)
	token := regexp.MustCompile(`\w+|(?s:.)`)
	pool := token.FindAllString(strings.Join(texts, "")+strings.Repeat("\x1b\r\u009b\xff", 30), -1)
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 1200 {
		tokens := token.FindAllString(texts[i%len(texts)], -1)
		for range 1 + random.IntN(3) {
			tokens[random.IntN(len(tokens))] = pool[random.IntN(len(pool))]
		}
		checkAnyInput(t, strings.Join(tokens, ""))
	}
}
