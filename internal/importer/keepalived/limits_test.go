package keepalived_test

import (
	"fmt"
	"io/fs"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// memory holds included files.
type memory fstest.MapFS

func (m memory) Glob(pattern string) ([]string, error) { return fs.Glob(fstest.MapFS(m), pattern) }
func (m memory) Read(name string) ([]byte, error)      { return fs.ReadFile(fstest.MapFS(m), name) }

func (m memory) with(name, text string) memory {
	m[name] = &fstest.MapFile{Data: []byte(text)}
	return m
}

// repeated returns format once for each number below n. It replaces NUMBER and ADDRESS.
func repeated(n int, format string) string {
	var b strings.Builder
	for i := range n {
		address := fmt.Sprintf("10.%d.%d.%d", 1+i>>16, byte(i>>8), byte(i))
		b.WriteString(strings.ReplaceAll(strings.ReplaceAll(format, "NUMBER", fmt.Sprint(i)), "ADDRESS", address))
	}
	return b.String()
}

const (
	checkedServer = "real_server 10.9.0.21 80 {\nweight 2\nTCP_CHECK {\nconnect_timeout 3\n}\n}\n"
	oneService    = "virtual_server 10.9.0.100 80 {\nprotocol TCP\n" + checkedServer + "}\n"
)

// growing are inputs of size n.
var growing = map[string]func(n int) string{
	"services": func(n int) string {
		return repeated(n, "virtual_server ADDRESS 80 {\nprotocol TCP\n"+checkedServer+"}\n")
	},
	"servers": func(n int) string {
		return "virtual_server 10.9.0.100 80 {\nprotocol TCP\n" + repeated(n, strings.Replace(checkedServer, "10.9.0.21", "ADDRESS", 1)) + "}\n"
	},
	"addresses": func(n int) string {
		return "vrrp_instance A {\nvirtual_ipaddress {\n" + repeated(n, "ADDRESS\n") + "}\n}\n"
	},
	"instances": func(n int) string {
		return repeated(n, "vrrp_instance INUMBER {\ninterface eth0\nvirtual_ipaddress {\nADDRESS\n}\n}\n")
	},
	"mistakes": func(n int) string { return oneService + "global_defs {\n" + repeated(n, "ruoter_id NUMBER\n") + "}\n" },
}

// BenchmarkRead shows how time and memory grow with ten times the input.
func BenchmarkRead(b *testing.B) {
	for _, name := range []string{"services", "servers", "addresses", "instances", "mistakes"} {
		for _, n := range []int{1000, 10_000} {
			b.Run(fmt.Sprintf("%s/%d", name, n), func(b *testing.B) {
				data := []byte(growing[name](n))
				b.ReportAllocs()
				for b.Loop() {
					if _, err := keepalived.Read(data, "keepalived.conf", keepalived.Options{}); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// allocated returns the bytes that Read allocates, which is more than it holds at any time.
func allocated(conf string, files keepalived.Files) (uint64, error) {
	data := []byte(conf)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := keepalived.Read(data, "keepalived.conf", keepalived.Options{Files: files})
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc, err
}

// raceDetector reports whether the race detector is on. It makes a program allocate more than it does for users.
func raceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// tooLarge are inputs past each limit, with a part of the error.
var tooLarge = []struct {
	name string
	conf func() string
	want string
}{
	{"bytes", func() string { return strings.Repeat("\n", 33<<20) }, "larger than the limit of 32 MiB"},
	{"lines", func() string { return "~SEQ(A, 1, 100000000) a\n" }, "more than 1000000 lines"},
	{"expanded bytes", func() string { return "$B=" + strings.Repeat("b", 1000) + "\n~SEQ(A, 1, 400000) a $B\n" }, "larger than the limit of 32 MiB"},
	{"words", func() string { return strings.Repeat(strings.Repeat("a ", 500)+"\n", 6001) }, "more than 3000000 words"},
	{"recursion", func() string { return "$A=\\\n$A \\\n$A\n$A\n" }, "does a parameter refer to itself?"},
	{"services", func() string { return growing["services"](20_001) }, "20001 virtual servers"},
	{"includes", func() string { return "~SEQ(A, 1, 100000) include part\n" }, "more than 50000 times"},
}

func TestReadRefusesTooMuch(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	for _, test := range tooLarge {
		t.Run(test.name, func(t *testing.T) {
			bytes, err := allocated(test.conf(), memory{}.with("part", ""))
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want %q", err, test.want)
			}
			if bytes > 300e6 && !raceDetector() {
				t.Errorf("the refusal allocates %d MB", bytes/1e6)
			}
		})
	}
}

func TestLargeGroupsAreNotAllExpanded(t *testing.T) {
	conf := "~SEQ(A, 1, 100) virtual_server_group G${A} { 10.0.0.0/18 $A }\n~SEQ(A, 1, 100) virtual_server group G${A} { }\n"
	if bytes, err := allocated(conf, nil); err != nil || bytes > 150e6 {
		t.Errorf("%d MB, %v", bytes/1e6, err)
	}
}

// BenchmarkRefusal shows the cost of input past a limit.
func BenchmarkRefusal(b *testing.B) {
	for _, test := range tooLarge {
		b.Run(test.name, func(b *testing.B) {
			data := []byte(test.conf())
			b.ReportAllocs()
			for b.Loop() {
				if _, err := keepalived.Read(data, "keepalived.conf", keepalived.Options{Files: memory{}.with("part", "")}); err == nil {
					b.Fatal("no error")
				}
			}
		})
	}
}
