package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// describesList matches the type and the help of a flag that takes a list.
var describesList = regexp.MustCompile("^\\w+(Slice|Array) |^stringTo|^services |commas|comma-separated|may be repeated|several|A,B|`[a-z]+(sses|[^s]s)`")

// eachFlag calls visit with the words of each command, and with each of its own flags.
func eachFlag(c *cobra.Command, visit func(path []string, f *pflag.Flag)) {
	c.LocalFlags().VisitAll(func(f *pflag.Flag) { visit(strings.Fields(c.CommandPath())[1:], f) })
	for _, sub := range c.Commands() {
		eachFlag(sub, visit)
	}
}

func TestEveryListFlagTakesLines(t *testing.T) {
	entries := []string{"10.9.0.21", "10.9.0.22", "10.9.0.23"}
	eachFlag(newRoot(unlinked), func(path []string, f *pflag.Flag) {
		if _, isList := f.Value.(session.ListValue); !isList {
			if describesList.MatchString(f.Value.Type() + " " + f.Usage) {
				t.Errorf("%v --%s takes a list, but no lines; call session.MarkCommaList for it", path, f.Name)
			}
			return
		}

		if err := f.Value.Set("\r\n \n"); err == nil {
			t.Errorf("%v --%s takes blank lines for a list", path, f.Name)
		}
		if err := f.Value.Set("\ufeff10.9.0.21\r\n\r\n 10.9.0.22,\n10.9.0.23\n"); err != nil {
			t.Errorf("%v --%s: %v", path, f.Name, err)
		}
		got := regexp.MustCompile(`[\[\] ]|/32`).ReplaceAllString(f.Value.String(), "")
		if f.Value.Type() != "bool" && got != strings.Join(entries, ",") { // --snat prints only whether it is on
			t.Errorf("%v --%s has the value %q", path, f.Name, f.Value)
		}
	})
}

func TestServersFromAFile(t *testing.T) {
	c := newCLI(t)
	c.must("", "service", "add", "tcp://10.9.0.100:80", "--name", "web", "--server", "10.9.0.21\n10.9.0.22\n10.9.0.23", "--backup", "10.9.0.29")
	c.want("more servers", "revision 2: tcp://10.9.0.100:80: 10.9.0.24:80 added\n",
		c.must("", "service", "set", "web", "--server", "10.9.0.21,10.9.0.22\r\n\r\n10.9.0.23\r\n10.9.0.24\r"))

	for _, flag := range []string{"--server", "--backup", "--snat"} {
		for _, empty := range []string{"", "\r", "\n\n"} {
			if _, errOut, code := c.run("", "service", "set", "web", flag+"="+empty); code != exitUsage {
				t.Errorf("%s=%q: exit status %d, %s", flag, empty, code, errOut)
			}
		}
	}

	c.step("rollback --only=", exitUsage, "--only")

	c.must("", "service", "set", "web", "--snat=10.9.0.101\n10.9.0.102\n", "--add-vip")
	c.step("get web", exitOK, `snat: ["10.9.0.101", "10.9.0.102"]`)
}

func TestLinesInAnArgumentAreRefused(t *testing.T) {
	c := newCLI(t)
	c.step("service add tcp://10.9.0.100:80 --name web --server 10.9.0.21,10.9.0.22", exitOK, "added")
	const servers, vips = "10.9.0.21\n10.9.0.22", "10.9.0.100\n10.9.0.101"
	for _, args := range [][]string{
		{"vip", "add", vips},
		{"vip", "delete", vips},
		{"get", "web\nweb"},
		{"service", "add", "tcp://10.9.0.100:81\ntcp://10.9.0.100:82"},
		{"server", "add", "web", "10.9.0.23\n10.9.0.24"},
		{"server", "delete", "web", servers},
		{"server", "drain", servers},
	} {
		if _, _, code := c.run("", args...); code == exitOK || c.agent.revision != 1 {
			t.Errorf("%q: exit status %d at revision %d", args, code, c.agent.revision)
		}
	}
}

func TestTrackTakesLinesOrYAML(t *testing.T) {
	c := newCLI(t)
	for text, want := range map[string]int{
		"process=haproxy\r\nprocess=nginx\r\n":             2,
		"{process: haproxy, fall: 3}\n{process: nginx}":    2,
		"- process: haproxy\n  fall: 3\n- process: nginx":  2,
		"process: haproxy\nfall: 3\n":                      1,
		"{process: haproxy,\n fall: 3}":                    1,
		"{process: haproxy}\nprocess=nginx\nprocess=named": 3,
	} {
		if _, node, _ := c.setUp("--interface", "lo", "--others", "10.9.0.12", "--track", text); len(node.Track) != want {
			t.Errorf("%q gives %+v, want %d entries", text, node.Track, want)
		}
	}

	file := t.TempDir() + "/config.yaml"
	_, errOut, _ := c.run("", "setup", "--yes", "--config", file, "--interface", "lo", "--others", "none", "--track", "{process: haproxy}, {process: nginx}")
	if !strings.Contains(errOut, "is not an entry of track") {
		t.Errorf("a second entry without brackets: %s", errOut)
	}
}
