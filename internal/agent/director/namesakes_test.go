package director

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
)

func TestSharedNameWinsNoGroup(t *testing.T) {
	node := nodetest.New(nil)
	f, state := &follower{Director: &Director{node: node, cfg: configs.Config{Node: "d1"}}}, node.State()
	state.Groups = []cluster.GroupState{{Slot: 1, Owner: "d1"}, {Slot: 2, Owner: "d3"}}
	for _, tt := range []struct {
		second, ranked string
		changes        bool
	}{{"d2", "d1", false}, {"d1", "", true}, {"d1", "", false}, {"d2", "d1", true}} {
		state.Members[1].Name = tt.second
		if changed := f.noteNamesakes(state); changed != tt.changes || f.rankedName(1) != "d1" || f.rankedName(2) != tt.ranked {
			t.Errorf("%+v: changed %v, names %q and %q", tt, changed, f.rankedName(1), f.rankedName(2))
		}
	}
}
