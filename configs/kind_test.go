package configs

import (
	"strings"
	"testing"
)

func TestIsConfig(t *testing.T) {
	for text, want := range map[string]bool{
		"":                                    false,
		"services: []":                        false,
		"checks: {web: {tcp: {}}}":            false,
		"vip: [10.9.0.100]\nservices: []":     false,
		"services: [{name: cluster}\n":        false,
		"checks:\n  cluster: {tcp: {}}\n":     false,
		"Cluster: {name: lb}":                 true,
		"clustre: {}\nvip: {interface: eth0}": true,
		`{"cluster": {"name": "lb"}}`:         true,
		`{"cluster": {"name": "lb"}`:          true,
		"cluster:\n\tname: lb":                true,
		"x-a: &a {cluster: {}}\n<<: *a":       true,
		"\xff\xfer\x00o\x00l\x00e\x00:\x00":   true,
		"cluster: {}\nhooks: {services: []}":  true,
	} {
		for _, tail := range []string{"", "\n" + strings.Repeat("# a large file\n", 70_000)} {
			if tail != "" && text != "services: []" && text != "Cluster: {name: lb}" {
				continue
			}
			if got := IsConfig([]byte(text + tail)); got != want {
				t.Errorf("IsConfig(%q and %d bytes) = %t", text, len(tail), got)
			}
		}
	}
}
