package fsm

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestLevelOfVIPs(t *testing.T) {
	for field, level := range map[string]int{
		`"network":"a","routes":[],"label":""`:         0,
		`"label":"eth0:a"`:                             4,
		`"routes":[{"to":"default","via":"10.9.0.1"}]`: 4,
		`"rules":[{"fwmark":1,"table":5}]`:             4,
	} {
		var vips ipvs.VIPs
		if err := json.Unmarshal([]byte(`[{"address":"10.9.0.100",`+field+`}]`), &vips); err != nil {
			t.Fatal(err)
		}
		set := ipvs.Change{Op: ipvs.SetVIPs, VIPs: &vips}
		if got := (Edit{checks()[0], set}).level(); got != max(level, levelChecks) {
			t.Errorf("%s after a check: level %d", field, got)
		}
		for _, r := range []Request{Edit{set}, Replace{VIPs: &vips}, commit{VIPs: &vips}} {
			if r.level() != level {
				t.Errorf("%s in %T: level %d, want %d", field, r, r.level(), level)
			}
		}
		m := New(nil)
		apply(t, m, 1, encode(t, Command{ID: "a", Request: Raise(4)}))
		apply(t, m, 2, encode(t, edit("b", set)))
		var snapshot bytes.Buffer
		if err := writeSnapshot(&snapshot, m.State()); err != nil {
			t.Fatal(err)
		}
		if back, err := readSnapshot(&snapshot); err != nil || back.Table().VIPs()[0] != vips.List[0] {
			t.Errorf("%s after a snapshot: %v, %v", field, back.Table().VIPs(), err)
		}
	}
}
