package director

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/events"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/reply"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

// noteAlone adds an event when this half of a pair starts or stops serving alone. The moment without a majority in a
// planned move does not count.
func (f *follower) noteAlone(state cluster.State) {
	alone := state.Pair.Alone && (f.alone || !state.Passes)
	if alone == f.alone {
		return
	}
	f.alone = alone
	e := api.Event{Kind: events.AloneEnded, Cause: "this node no longer serves"}
	switch {
	case alone:
		e = api.Event{Kind: events.Alone, Cause: reply.Alone(state).String() + "; changes are refused"}
	case f.role.Lease() > boottime.Now():
		e.Cause = "this node has a majority again; changes are accepted"
	}
	f.events.Add(e)
}

// noteIsolation publishes a fault for each VIP interface on which this half of a pair hears nobody. Fitness cannot
// read the cluster's state itself, because the cluster calls it.
func (f *follower) noteIsolation(p cluster.PairState) {
	var list []fault.Fault
	for _, name := range p.Isolated {
		list = append(list, fault.Fault{Code: fault.VIPIsolated, Message: "neither " + p.PeerName + " nor a gateway is heard on " + name})
	}
	fault.Date(list, f.isolation(), time.Now())
	f.isolated.Store(&list)
}

// isolation returns the faults of noteIsolation.
func (d *Director) isolation() []fault.Fault {
	if list := d.isolated.Load(); list != nil {
		return *list
	}
	return nil
}
