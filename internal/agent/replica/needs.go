package replica

import (
	"context"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/needs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// lacks returns the warnings about what the directors lack for a change, or with all for the whole table.
func (r *Replica) lacks(ctx context.Context, before, after ipvs.Table, all bool) []api.Warning {
	added := needs.Added(before, after)
	list := added
	if all {
		list = needs.Added(ipvs.Table{}, after)
	}
	if len(list) == 0 {
		return nil
	}
	return impact.OfNeeds(list, added, r.askSupplies(ctx, peers.Directors(r.node.State()), list))
}

// OthersSupply returns the results of the other directors that answer, one for each need.
func (r *Replica) OthersSupply(ctx context.Context, list []needs.Need) (all [][]needs.Result) {
	others := slices.DeleteFunc(slices.Clone(peers.Directors(r.node.State())), func(m cluster.Member) bool { return m.Local })
	for _, s := range r.askSupplies(ctx, others, list) {
		if s.Silent == "" {
			all = append(all, s.Results)
		}
	}
	return all
}

func (r *Replica) askSupplies(ctx context.Context, directors []cluster.Member, list []needs.Need) []impact.Supply {
	ctx, cancel := context.WithTimeout(ctx, askLimit(ctx))
	defer cancel()

	supplies := make([]impact.Supply, len(directors))
	var wg sync.WaitGroup
	for i, m := range directors {
		wg.Go(func() {
			results, silent := askDirector[[]needs.Result](ctx, r, m, peers.Needs, list)
			if silent == "" && len(results) != len(list) {
				results, silent = nil, "gives an incomplete answer"
			}
			supplies[i] = impact.Supply{Director: m.Name, Results: results, Silent: silent}
		})
	}
	wg.Wait()
	return supplies
}
