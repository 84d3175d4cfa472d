package configs

import (
	"strings"
	"testing"
)

func TestOptionalTrack(t *testing.T) {
	const head = "node: d\ncluster: {name: lb, address: 10.9.0.1, expect: 1}\ntrack: "
	if c, err := Parse([]byte(head+"[{file: /a, optional: true}]"), "c.yaml"); err != nil || !c.Track[0].Optional {
		t.Errorf("%+v, %v", c.Track, err)
	}
	for _, key := range []string{"optional", "primary", "owner_only"} {
		_, err := Parse([]byte(head+"[{file: /a, required: true, "+key+": true}]"), "c.yaml")
		if err == nil || !strings.Contains(err.Error(), "track[0].required: cannot be combined") {
			t.Errorf("required with %s: %v", key, err)
		}
	}
	_, err := Parse([]byte(head+"[{file: /a, optional: true, primary: true}]"), "c.yaml")
	if err == nil || !strings.Contains(err.Error(), "track[0].optional: cannot be combined with primary: true") {
		t.Errorf("with primary: %v", err)
	}
}
