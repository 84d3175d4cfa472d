package keepalived_test

import (
	"flag"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

var mutations = flag.Int("mutations", 1000, "the number of inputs of TestMutatedInputs")

// checkAnyInput checks that data is refused for a reason in the input, or gives a table that apply reads.
// Nothing in the result may control a terminal.
func checkAnyInput(t *testing.T, data []byte) {
	im, err := keepalived.Read(data, "keepalived.conf", keepalived.Options{ID: "lb1"})
	if err != nil {
		if text := err.Error(); strings.Contains(text, "the result is not") || source.Escape(text) != text {
			t.Fatalf("%q for\n%s", text, data)
		}
		return
	}
	if len(im.Document.Services) > 300 {
		return // YAML of large tables takes too long here
	}
	text := render(t, im)
	if source.EscapeLines(text) != text {
		t.Fatalf("control characters in %q for\n%q", text, data)
	}
	table, _, _ := strings.Cut(text, "\n---")
	if _, err := configs.ParseTable([]byte(table+"\n"), "table"); err != nil {
		t.Fatalf("apply refuses the table: %v\n%s\nfor\n%s", err, table, data)
	}
}

func seeds(t testing.TB) (all []string) {
	for _, name := range inputs(t) {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, string(data))
	}
	return all
}

func FuzzRead(f *testing.F) {
	for _, seed := range seeds(f) {
		f.Add([]byte(seed))
	}
	f.Fuzz(checkAnyInput)
}

var oddWords = []string{
	"", "{", "}", `"`, `""`, "'", `\`, "-1", "0", "255", "65536", "4294967296", "1e9", "0.0001", "::", "::1", "0.0.0.0", "fe80::1%eth0",
	"::ffff:10.9.0.1", "2001:db8::1/0", "10.9.0.1/33", "224.0.0.1", "\x1b[31m", "a\u202eb", "\xff", "\u0085", "a: b", "*a", "[", "null",
	"/", "../x", "$A", "@lb2", strings.Repeat("x", 300),
}

// TestMutatedInputs is a short fuzz run that is the same every time. Unlike FuzzRead, it knows about words and lines.
func TestMutatedInputs(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	t.Parallel()
	all := seeds(t)
	lines := strings.Split(strings.Join(all, "\n"), "\n")
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(list []string) string { return list[random.IntN(len(list))] }
	for range *mutations {
		conf := strings.Split(pick(all), "\n")
		for range 1 + random.IntN(6) {
			i := random.IntN(len(conf))
			fields := append(strings.Fields(conf[i]), "")
			j := random.IntN(len(fields))
			switch random.IntN(6) {
			case 0:
				fields = nil
			case 1:
				conf = slices.Insert(conf, i, "")
				fields = []string{pick(lines)}
			case 2:
				fields[j] = pick(append(strings.Fields(pick(lines)), ""))
			case 3:
				at := random.IntN(len(fields[j]) + 1)
				fields[j] = fields[j][:at] + pick(oddWords) + fields[j][at:]
			default:
				fields[j] = pick(oddWords)
			}
			conf[i] = strings.Join(fields, " ")
		}
		checkAnyInput(t, []byte(strings.Join(conf, "\n")))
	}
}
