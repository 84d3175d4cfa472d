package status

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestGroupPrefersAReplacedHost(t *testing.T) {
	state := cluster.State{Members: []cluster.Member{{ID: "1", Name: "d1", Address: "10.9.0.11:7400"}, {ID: "2", Name: "w", Witness: true}}}
	for entry, absent := range map[string]bool{"d1": false, "10.9.0.11": false, "d2": true, "10.9.0.12": true, "w": true} {
		notes := view{state: state, owned: ipvs.Groups{{Name: "b", Prefer: []string{entry}}}}.advice()
		if got := len(notes) == 1 && strings.HasPrefix(notes[0].Message, "group b prefers "+entry+","); got != absent {
			t.Errorf("prefer %s: %v", entry, notes)
		}
	}
}
