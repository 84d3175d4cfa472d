package nodefiles

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

func TestKeep(t *testing.T) {
	n := Node{Name: "d1", Cluster: "lb", Address: netip.MustParseAddr("10.9.0.11"), Expect: 1, VIP: "eth0"}
	const base = "node: d1\ncluster: {name: lb, address: 10.9.0.11, expect: 1, secret_file: SECRET, profile: wan}\nnotify:   ['https://example.org/token'] # mine\n"
	for rest, want := range map[string]string{ // the end of the file, or an error
		"vip:   {interface: eth0, fence: nft}":              "vip:   {interface: eth0, fence: nft}",
		"vip: {interface: eth1, fence: nft}":                `vip: {interface: "eth0", fence: nft}`,
		"VIP:\r\n  Interface: eth1 # front\r\n":             `Interface: "eth0" # front`,
		"vip: {interface: eth0}\ntrack: [{process: nginx}]": "track: [{process: nginx}]",
		"sync: {interface: eth1}":                           "# mine\nvip: {interface: \"eth0\"}",
		"x-a: &a {fence: nft}\nvip: {<<: *a}":               `vip: {<<: *a, interface: "eth0"}`,
		"x-a: &a {fence: nft}\nvip: *a":                     "error: alias",
		"vip: {fense: nft}":                                 "error: c.yaml:4",
		"vip: {fence: nft":                                  "error: move it away",
		"---\nvip: {fence: nft}":                            "error: cannot be kept",
	} {
		file := filepath.Join(t.TempDir(), "c.yaml")
		if err := os.WriteFile(file, []byte(strings.Replace(base, "SECRET", SecretFile(file), 1)+rest), 0o600); err != nil {
			t.Fatal(err)
		}
		plan := func(n Node) ([]Change, error) {
			files, err := n.Files(file, "")
			if err != nil {
				return nil, err
			}
			return Compare(files[1:])
		}
		changes, err := plan(n)
		if refusal, refused := strings.CutPrefix(want, "error: "); refused || err != nil {
			if err == nil || !refused || !strings.Contains(err.Error(), refusal) {
				t.Errorf("%q: %v, want %q", rest, err, want)
			}
			continue
		}
		for _, c := range changes {
			if err := c.Write(); err != nil || c.Conflict == "" || strings.Contains(c.Conflict, "token") {
				t.Errorf("%q: difference %q, error %v", rest, c.Conflict, err)
			}
		}
		data, _ := os.ReadFile(file)
		if text := strings.TrimSpace(string(data)); !strings.HasSuffix(text, want) || !strings.Contains(text, "token'] # mine") || !strings.Contains(text, "profile: wan") {
			t.Errorf("%q became:\n%s", rest, text)
		}
		if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%q: the permissions have changed (%v)", rest, err)
		}
		if changes, err := plan(n); err != nil || len(changes) > 0 {
			t.Errorf("%q, a second time: %v, %v", rest, changes, err)
		}
		plain := n
		plain.Afresh = true
		if changes, _ := plan(plain); len(changes) != 1 {
			t.Errorf("%q is accepted with Afresh", rest)
		}
	}
}

func TestTrackEntries(t *testing.T) {
	a, b := ProgramEntry("a.service"), ProgramEntry("b.service")
	const mine, x, y = "{file: /mine, primary: true}", "{process: x}", "{process: y}"
	nodes := func(entries ...string) []*yaml.Node {
		var doc yaml.Node
		if err := yaml.Unmarshal([]byte("["+strings.Join(entries, ",")+"]"), &doc); err != nil {
			t.Fatal(err)
		}
		return doc.Content[0].Content
	}
	for _, tt := range []struct{ old, named, want []string }{
		{[]string{x, mine}, []string{x}, []string{x, mine}},
		{[]string{a, mine}, []string{b}, []string{mine, b}},
		{[]string{a, b}, []string{a}, []string{a}},
		{[]string{a}, []string{x}, []string{x}},
		{[]string{x}, []string{a}, []string{a}},
		{[]string{x}, []string{y}, []string{y}},
	} {
		if got := trackEntries(nodes(tt.old...), nodes(tt.named...)); !slices.EqualFunc(got, nodes(tt.want...), sameValue) {
			t.Errorf("%q with flags for %q does not become %q", tt.old, tt.named, tt.want)
		}
	}
}
