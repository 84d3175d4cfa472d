package replica

import (
	"context"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/reply"
	"github.com/ipvs-ha/ipvs-ha/api"
)

// Table implements api.Agent. By default the read is linearizable: the result contains every
// write that was committed before the call. A stale read returns this node's own copy.
func (r *Replica) Table(ctx context.Context, stale bool) (api.TableView, error) {
	if !stale {
		if d := r.node.Divergence(); d != nil && d.Wrong {
			return api.TableView{}, api.NewProblem(api.Refused, "the table on "+r.name+" is wrong: ask another node, and see ipvs-ha status; --stale shows it anyway")
		}
		if err := r.awaitCommitted(ctx); err != nil {
			return api.TableView{}, reply.Problem(err)
		}
	}
	state := r.State()
	if stale && state.Index() == 0 {
		// The table is unknown, not empty: only a leader can tell which entries of this
		// node's log are committed.
		return api.TableView{}, api.NewProblem(api.NoLeader, "this node has no table yet: it has not caught up with a leader since it started, or nothing was ever written")
	}
	view := api.TableView{Table: state.Table(), Revision: state.Revision(), Node: r.name, Stale: stale}
	if stale {
		view.Age = r.node.State().LeaderAge
	}
	return view, nil
}
