package replica

import (
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/census"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// countTimeout is how long the counting of connections can delay a write.
const countTimeout = time.Second

// Breaks names the open connections in the granted services that the step between two states breaks. vips is what the
// step does to the addresses. Call it before the commit, because a kernel reports no counts for a deleted server.
func (r *Replica) Breaks(ctx context.Context, before, after fsm.State, vips *api.VIPChange, granted ipvs.Scope) []api.Warning {
	return r.breaks(ctx, rehearsal{before: before, after: after}, vips, granted)
}

func (r *Replica) breaks(ctx context.Context, h rehearsal, vips *api.VIPChange, granted ipvs.Scope) []api.Warning {
	risks := impact.AtRisk(h.before, h.after, vips, granted)
	targets := risks.Targets()
	if len(targets) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, countLimit(ctx))
	defer cancel()
	return risks.Warnings(census.Each(ctx, r.node, h.before, targets), h.denied)
}

// countLimit leaves a write nearly all of its time.
func countLimit(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(countTimeout, time.Until(deadline)/10)
	}
	return countTimeout
}
