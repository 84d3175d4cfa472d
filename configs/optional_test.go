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
	for key, valid := range map[string]bool{"optional": false, "primary": true, "owner_only": true} {
		if _, err := Parse([]byte(head+"[{file: /a, required: true, "+key+": true}]"), "c.yaml"); (err == nil) != valid {
			t.Errorf("required with %s: %v", key, err)
		}
	}
	_, err := Parse([]byte(head+"[{file: /a, optional: true, primary: true}]"), "c.yaml")
	if err == nil || !strings.Contains(err.Error(), "track[0].optional: cannot be combined with primary: true") {
		t.Errorf("with primary: %v", err)
	}
}
