package replica

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Write implements api.Agent. It refuses an invalid write before it reaches the log, commits
// a valid one, and waits for the kernels that w.Wait names.
func (r *Replica) Write(ctx context.Context, w api.Write) (api.WriteResult, error) {
	return r.write(ctx, w, nil)
}

// write is Write. If restore is not nil, it is the request that brings w.Replace.
func (r *Replica) write(ctx context.Context, w api.Write, restore fsm.Request) (written api.WriteResult, err error) {
	defer func(began time.Time) { r.recorder.Write(time.Since(began), err) }(time.Now())
	if err := r.refuseAlone(); err != nil {
		return api.WriteResult{}, err
	}
	var dropped []api.Warning
	if restore == nil {
		dropped = r.dropNoDelay(ctx, &w.Replace, &w.Changes)
	}
	command := fsm.Command{V: fsm.Version, ID: w.ID, By: w.By, IfRevision: w.IfRevision, Confirm: w.Confirm, Only: w.Only, Team: w.Granted, Request: fsm.Edit(w.Changes)}
	message := w.Message
	switch {
	case w.Rollback != nil:
		command.Request, message = fsm.Rollback{To: *w.Rollback}, rollbackMessage(*w.Rollback, message)
	case w.Replace != nil:
		command.Request = r.replacement(*w.Replace, w.Only)
		if restore != nil {
			command.Request = restore
		}
		limit := fsm.DefaultLossLimit(*w.Replace)
		if w.AllowDeletes != nil {
			limit = fsm.LossLimit{Services: *w.AllowDeletes}
		}
		command.Limit = &limit
	}

	guarded := r.machine.State().Table() // the guard sees this table, or a newer one
	plan, next, err := r.guard(ctx, w, &command)
	if err != nil {
		return api.WriteResult{}, err
	}

	// withOrigin recognizes a retry only if this node has applied the first attempt.
	if r.machine.State().Level() < command.Level() {
		if err := r.tryCatchUp(ctx); err != nil {
			return api.WriteResult{}, reply.Problem(err)
		}
	}
	command = r.withOrigin(command, message)
	plan.Warnings = slices.Concat(plan.Warnings, dropped, r.NoDowngrade(command))
	result, index, err := r.proposeIf(ctx, command, func() error { return r.limitAgain(ctx, w, command, guarded) })
	if err != nil {
		return api.WriteResult{}, err
	}
	if w.Cut == api.CutNow && result.Changed() {
		if index, err = r.endDelays(ctx, result.Revision, index); err != nil {
			return api.WriteResult{}, err
		}
	}
	written = api.WriteResult{Revision: result.Revision, Changed: result.Changed(), Difference: result.Difference, Repeated: result.Repeated}
	written.Warnings = plan.Warnings
	if result.Difference != nil {
		written.VIPs, written.Leaving = plan.VIPs, plan.Leaving
	}
	if w.Wait != api.WaitNone && w.Wait != api.WaitLeader {
		for _, m := range r.node.State().Members {
			if !m.Witness && m.Waiting == "" && (!m.Reachable || m.Unwritable) {
				written.Skipped = append(written.Skipped, m.Name)
			}
		}
	}

	// Servers are tried after the commit, so that they never delay it, and a refused change sends them nothing.
	var unfit []api.Warning
	var trying sync.WaitGroup
	if w.Wait != api.WaitNone && !result.Repeated {
		trying.Go(func() { unfit = r.tryServers(ctx, next.servers) })
	}
	written.Pending = r.awaitKernels(ctx, w.Wait, appliedRequest{
		Index: index, Revision: result.Revision, Services: touched(w.Changes),
	})
	if w.Wait != api.WaitNone {
		written.Pending = append(written.Pending, r.awaitServed(ctx, next.moved)...)
	}
	trying.Wait()
	written.Warnings = append(written.Warnings, unfit...)

	if i := slices.IndexFunc(plan.Warnings, func(w api.Warning) bool { return unfulfilled[w.Code] != "" }); i >= 0 && w.Wait != api.WaitNone {
		written.Pending = append(written.Pending, api.PendingNode{Node: r.name, Reason: unfulfilled[plan.Warnings[i].Code]})
	}
	return written, nil
}

// unfulfilled has the warnings which mean that no kernel will match the table.
var unfulfilled = map[string]string{
	impact.NoDirector:  "the table has a VIP that no director can take",
	impact.NoScheduler: "the table has a scheduler or a persistence engine that no director has",
	impact.NoRoute:     "the table has a route or a rule that no director can install",
}

// Propose checks and commits a command, and waits until this node has applied it. A state
// machine that has reached index holds the result.
func (r *Replica) Propose(ctx context.Context, command fsm.Command) (result fsm.Result, index uint64, err error) {
	return r.proposeIf(ctx, command, func() error { return nil })
}

// proposeIf is Propose with a condition; see commitIf.
func (r *Replica) proposeIf(ctx context.Context, command fsm.Command, condition func() error) (result fsm.Result, index uint64, err error) {
	if err := r.refuseAlone(); err != nil {
		return fsm.Result{}, 0, err
	}
	if err := r.check(ctx, command); err != nil {
		return fsm.Result{}, 0, err
	}
	if unchanged, err := r.raiseLevel(ctx, command); err != nil {
		return fsm.Result{}, 0, err
	} else if unchanged != nil {
		return *unchanged, r.machine.State().Index(), nil
	}
	index, result, err = r.commitIf(ctx, command, condition)
	if err != nil {
		return fsm.Result{}, 0, reply.Problem(err)
	}
	index = max(index, result.Index)
	if err := r.machine.Wait(ctx, index); err != nil {
		r.log.Debug("a write is committed, but this node has not applied it yet", "revision", result.Revision, "error", err)
	}
	return result, index, nil
}

// refuseAlone comes before the checks of a change. They use the committed state, which is old or empty on a node that
// has started alone.
func (r *Replica) refuseAlone() error { return reply.Problem(r.node.Alone()) }

// Report commits health check verdicts, and waits until this node has applied them.
func (r *Replica) Report(ctx context.Context, report fsm.Report) error {
	command := fsm.Command{ID: "verdicts", Request: report}
	if err := r.raiseUnasked(ctx, command); err != nil {
		return err
	}
	entry, err := command.Encode()
	if err != nil {
		return err
	}
	index, _, err := r.proposeEntry(ctx, entry)
	if err != nil {
		return err
	}
	return r.machine.Wait(ctx, index)
}

// touched returns the services that changes edit, or nil if one of them edits a setting of
// the whole table.
func touched(changes []ipvs.Change) []ipvs.ServiceKey {
	var keys []ipvs.ServiceKey
	for _, c := range changes {
		if c.Key == (ipvs.ServiceKey{}) {
			return nil
		}
		keys = append(keys, c.Key)
	}
	slices.SortFunc(keys, ipvs.ServiceKey.Compare)
	return slices.Compact(keys)
}

// check returns an error if the state machine would reject c at its level. The state of this node may be stale, so
// check catches up with the leader before it reports a rejection.
func (r *Replica) check(ctx context.Context, c fsm.Command) error {
	err := r.machine.State().Check(c)
	if err == nil || errors.Is(err, fsm.ErrLevel) {
		return nil
	}
	if behind := r.tryCatchUp(ctx); behind != nil && !errors.Is(err, ipvs.ErrInvalid) {
		return reply.Problem(behind)
	}
	if err = r.machine.State().Check(c); errors.Is(err, fsm.ErrLevel) {
		return nil
	}
	return reply.Problem(err)
}
