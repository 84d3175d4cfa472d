package director

import (
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// noteAlone adds an event when this half of a pair starts or stops serving alone. The moment without a majority in a
// planned move does not count.
func (f *follower) noteAlone(state cluster.State) {
	unelected := f.alone && state.Outlives && state.Frozen != nil // its peer grants the lease, but cannot vote
	alone := unelected || state.Pair.Alone && (f.alone || !state.Passes)
	if alone == f.alone {
		return
	}
	f.alone = alone
	e := api.Event{Kind: events.AloneEnded, Cause: "this node no longer serves"}
	switch {
	case alone:
		lone := reply.Alone(state)
		e = api.Event{Kind: events.Alone, Cause: lone.String() + "; " + lone.Changes}
	case f.role.Lease(slot.Default) > boottime.Now():
		e.Cause = "this node has a majority again; changes are accepted"
	}
	f.events.Add(e)
}
