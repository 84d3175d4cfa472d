package replica

import (
	"context"
	"errors"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Table implements api.Agent. By default the read is linearizable, unless half of a pair serves alone: the result
// contains every write that was committed before the call. A stale read returns this node's own copy.
func (r *Replica) Table(ctx context.Context, stale bool) (api.TableView, error) {
	read := r.read
	if stale {
		read = r.readOwn
	} else if d := r.node.Divergence(); d != nil && d.Wrong {
		return api.TableView{}, api.NewProblem(api.Refused, "the table on "+r.name+" is wrong: ask another node, and see ipvs-ha status; --stale shows it anyway")
	}
	state, alone, err := read(ctx)
	if err != nil {
		return api.TableView{}, err
	}
	view := api.TableView{Table: state.Table(), Revision: state.Revision(), Node: r.name, Stale: stale, Alone: alone}
	if stale {
		view.Age = r.node.State().LeaderAge
	}
	return view, nil
}

// Merged returns the table for whatever acts on this host; see ipvs.Effective.Merged. It may be stale, like State.
func (r *Replica) Merged() ipvs.Table { return r.State().Effective().Merged() }

// read returns a state with every write that was acknowledged before the call. alone is the half of a pair that
// serves alone, or "" if a leader has confirmed the state.
func (r *Replica) read(ctx context.Context) (state fsm.State, alone string, err error) {
	if err := r.awaitCommitted(ctx); err != nil {
		return r.readAlone(ctx, err)
	}
	return r.machine.State(), "", nil
}

// readBriefly is read with a limit on the wait for a leader.
func (r *Replica) readBriefly(ctx context.Context) (fsm.State, error) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	state, _, err := r.read(ctx)
	return state, err
}

// readOwn is read without a leader.
func (r *Replica) readOwn(ctx context.Context) (state fsm.State, alone string, err error) {
	if err := r.node.Alone(); err != nil {
		return r.readAlone(ctx, err)
	}
	if r.OnlyStored(r.node.State()) {
		state, err = r.readStored(ctx)
		return state, "", err
	}

	if _, outdated := r.node.Outdated(); outdated {
		api.NoteOutdated(ctx)
	}
	if state = r.State(); state.Index() == 0 {
		err = errNoTable()
	}
	return state, "", err
}

// readAlone returns the state after the whole log and marks the answer, if cause is that half of a pair serves alone.
func (r *Replica) readAlone(ctx context.Context, cause error) (state fsm.State, alone string, err error) {
	lone, ok := errors.AsType[*cluster.AloneError](cause)
	if !ok {
		return fsm.State{}, "", reply.Problem(cause)
	}
	if err := r.node.ReadAhead(); err != nil {
		return fsm.State{}, "", err
	}
	markAlone(ctx, lone)
	return r.machine.Newest(), lone.Server, nil
}

// Alone returns the half of a pair that serves alone, or "", and marks the answer to the request in ctx.
func (r *Replica) Alone(ctx context.Context) string {
	lone, ok := errors.AsType[*cluster.AloneError](r.node.Alone())
	if !ok {
		return ""
	}
	markAlone(ctx, lone)
	return lone.Server
}

func markAlone(ctx context.Context, lone *cluster.AloneError) {
	if api.NoteAlone(ctx, lone.Server); lone.Outdated {
		api.NoteOutdated(ctx)
	}
}
