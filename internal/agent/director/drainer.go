package director

import (
	"context"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/origin"
)

// drainerTime is how long a drain may take to move the VIPs and still be attributed to its caller.
const drainerTime = time.Minute

// A drainer is who is draining this director. The replicated state does not say.
type drainer struct {
	origin.Origin
	at time.Duration // since boot
}

// ExpectDrain serves peers.Drainer.
func (d *Director) ExpectDrain(_ context.Context, o origin.Origin) (struct{}, error) {
	d.drainer.Store(&drainer{o, boottime.Now()})
	return struct{}{}, nil
}

// explainedFitness is triedFitness with the drainer's name in the reasons of an owner. The cluster takes the
// cause of a move from them. A last resort has the lowest preference.
func (d *Director) explainedFitness(h *eligibility) cluster.Fitness {
	f, by, now := d.triedFitness(h), d.drainer.Load(), d.started+h.running
	if i := slices.Index(f.Reasons, lease.DrainedByOperator); i >= 0 && by != nil && now-by.at < drainerTime && h.active {
		f.Reasons[i] = by.Did(lease.DrainedIt)
	}
	if h.isLastResort(d.programs()) || f.Failed != nil && !h.active {
		f.Preference = 0
	}
	inherits := now < time.Duration(d.owners[h.slot].heirUntil.Load())
	f.Patient = (h.active || inherits) && servesWell(f) && !h.awaitsVIPs() && d.connections.Compares(d.replica.State().Table())
	return f
}

// servesWell reports whether an owner with fitness f has no fault that costs clients. A drain and an optional check do not.
func servesWell(f cluster.Fitness) bool {
	return !f.Barred && !f.Dead && f.Class&^lease.MinorClasses == 0
}

// awaitsVIPs reports whether none of the slot's VIPs has started, and new ones wait. Their connections are then elsewhere.
func (h *eligibility) awaitsVIPs() bool {
	return h.placed != nil && h.placed.Count(h.slot) == 0 && len(h.placed.Waiting)+h.placed.Undecided > 0
}
