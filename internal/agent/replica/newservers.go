package replica

import (
	"context"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

// tryServers has the first director that can try new servers do so, and returns the warnings. A group's network may reach
// only some directors, so the next one gets the servers to which it has no way.
func (r *Replica) tryServers(ctx context.Context, servers impact.NewServers) []api.Warning {
	if len(servers.Trials) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askLimit(ctx))
	defer cancel()

	outcomes, tried := make([]impact.Outcome, len(servers.Trials)), false
	for _, m := range peers.Directors(r.node.State()) {
		var open []int
		var trials []impact.Trial
		for i, o := range outcomes {
			if !tried || o.Kind == impact.Unrouted {
				open, trials = append(open, i), append(trials, servers.Trials[i])
			}
		}
		if len(open) == 0 {
			break
		}

		answers, silent := askDirector[[]impact.Outcome](ctx, r, m, peers.TryServers, trials)
		if silent != "" || len(answers) != len(open) {
			r.log.Debug("a director has not tried the new servers", "director", m.Name, "reason", silent)
			continue
		}
		tried = true
		for j, i := range open {
			outcomes[i] = answers[j]
		}
	}
	return servers.Warnings(outcomes)
}
