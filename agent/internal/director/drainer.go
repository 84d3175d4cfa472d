package director

import (
	"context"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/origin"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
)

const drainedByOperator = "drained by the operator"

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

// explainedFitness is Fitness with the drainer's name in the reasons of an active director. The cluster takes the
// cause of a move from them. A last resort has the lowest preference.
func (d *Director) explainedFitness() cluster.Fitness {
	f, by, now := d.Fitness(), d.drainer.Load(), boottime.Now()
	if i := slices.Index(f.Reasons, drainedByOperator); i >= 0 && by != nil && now-by.at < drainerTime && d.role.Lease(slot.Default) > now {
		f.Reasons[i] = by.Did("drained it")
	}
	if d.isLastResort() || f.Failed != nil && d.role.Lease(slot.Default) <= now {
		f.Preference = 0
	}
	return f
}
