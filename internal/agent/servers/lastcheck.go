package servers

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
)

// latestTimeout limits the wait for the prober, which ends early when the agent stops.
const latestTimeout = time.Second

// LastChecks returns, for the servers of one service, the newest probe of the check that decides each one's state.
// It leaves out those that are not known.
func (c *Checker) LastChecks(ctx context.Context, servers []api.ServerHealth) map[netip.AddrPort]api.LastCheck {
	checks := c.replica.State().Table().Checks()
	targets := map[netip.AddrPort]health.Target{}
	for _, s := range servers {
		if check, found := checks.Find(s.Check); found {
			targets[s.Address] = health.TargetOf(check, s.Service, s.Address)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, latestTimeout)
	defer cancel()
	outcomes, err := c.prober.Latest(ctx, slices.Collect(maps.Values(targets)))
	if err != nil {
		return nil
	}
	last := map[netip.AddrPort]api.LastCheck{}
	for address, t := range targets {
		if o, found := outcomes[t]; found {
			last[address] = api.LastCheck{
				Check: t.Check, Passed: o.Passed, Reason: o.Reason, AgeMS: time.Since(o.Ended).Milliseconds(),
				TookMS: float64(o.Took.Microseconds()) / 1000, AtMost: o.AtMost,
			}
		}
	}
	return last
}
