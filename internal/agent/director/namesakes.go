package director

import (
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// rankedName returns the name by which a group's prefer can mean this director. A name that several members have wins
// no group. It still counts for the owner, whom a failback would otherwise disturb.
func (f *follower) rankedName(id slot.ID) string {
	if f.nameless.Has(id) {
		return ""
	}
	return f.cfg.Node
}

// noteNamesakes reports whether a result of rankedName has changed.
func (f *follower) noteNamesakes(state cluster.State) bool {
	before := f.nameless
	if f.nameless = 0; len(state.Groups) > 0 && reply.SameName(state, f.cfg.Node) != nil {
		for _, g := range state.Groups {
			f.nameless = f.nameless.With(g.Slot, g.Owner != f.node.ID())
		}
	}
	return f.nameless != before
}
