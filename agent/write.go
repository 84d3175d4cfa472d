package agent

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Write implements api.Agent. It refuses an invalid write before it reaches the log, commits
// a valid one, and waits for the kernels that w.Wait names.
func (r *replica) Write(ctx context.Context, w api.Write) (written api.WriteResult, err error) {
	defer func(began time.Time) { r.recorder.Write(time.Since(began), err) }(time.Now())
	command := fsm.Command{V: fsm.Version, ID: w.ID, By: w.By, IfRevision: w.IfRevision, Confirm: w.Confirm, Only: w.Only, Request: fsm.Edit(w.Changes)}
	message := w.Message
	switch {
	case w.Rollback != nil:
		if err := r.machine.State().CheckRollback(*w.Rollback, w.AllowDeletes); err != nil {
			return api.WriteResult{}, problem(err)
		}
		command.Request, message = fsm.Rollback{To: *w.Rollback}, rollbackMessage(*w.Rollback, message)
	case w.Replace != nil:
		command.Request = fsm.Replace(*w.Replace)
		limit := fsm.DefaultLossLimit(*w.Replace)
		if w.AllowDeletes != nil {
			limit = fsm.LossLimit{Services: *w.AllowDeletes}
		}
		command.Limit = &limit
	}
	result, index, err := r.propose(ctx, r.withOrigin(command, message))
	if err != nil {
		return api.WriteResult{}, err
	}
	written = api.WriteResult{Revision: result.Revision, Changed: result.Changed(), Difference: result.Difference, Repeated: result.Repeated}
	if w.Wait != api.WaitNone && w.Wait != api.WaitLeader {
		for _, m := range r.node.State().Members {
			if !m.Witness && m.Waiting == "" && !m.Reachable {
				written.Skipped = append(written.Skipped, m.Name)
			}
		}
	}
	written.Pending = r.awaitKernels(ctx, w.Wait, appliedRequest{
		Index: index, Revision: result.Revision, Services: touched(w.Changes),
	})
	return written, nil
}

// propose checks and commits a command, and waits until this node has applied it. A state
// machine that has reached index holds the result.
func (r *replica) propose(ctx context.Context, command fsm.Command) (result fsm.Result, index uint64, err error) {
	if err := r.check(ctx, command); err != nil {
		return fsm.Result{}, 0, err
	}
	if err := r.raiseLevel(ctx, command); err != nil {
		return fsm.Result{}, 0, err
	}
	index, result, err = r.commit(ctx, command)
	if err != nil {
		return fsm.Result{}, 0, problem(err)
	}
	index = max(index, result.Index)
	if err := r.machine.Wait(ctx, index); err != nil {
		r.log.Debug("a write is committed, but this node has not applied it yet", "revision", result.Revision, "error", err)
	}
	return result, index, nil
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
func (r *replica) check(ctx context.Context, c fsm.Command) error {
	err := r.machine.State().Check(c)
	if err == nil || errors.Is(err, fsm.ErrLevel) {
		return nil
	}
	if behind := r.tryCatchUp(ctx); behind != nil && !errors.Is(err, ipvs.ErrInvalid) {
		return problem(behind)
	}
	if err = r.machine.State().Check(c); errors.Is(err, fsm.ErrLevel) {
		return nil
	}
	return problem(err)
}

// appliedRequest asks a peer whether its kernel holds a revision of the table.
type appliedRequest struct {
	Index    uint64            `json:"index"` // the peer's state must reach this log index first
	Revision uint64            `json:"revision"`
	Services []ipvs.ServiceKey `json:"services,omitempty"` // ask for these services only; none: for the whole table
}

// answerMargin is subtracted from the caller's deadline, so that the answer about a slow
// kernel still reaches the caller. At most a quarter of the remaining time is subtracted.
const answerMargin = 200 * time.Millisecond

// awaitKernels waits until the kernels selected by wait hold the revision. It returns the
// nodes whose kernels do not, with the reason.
func (r *replica) awaitKernels(ctx context.Context, wait api.Wait, request appliedRequest) []api.PendingNode {
	if wait == api.WaitNone {
		return nil
	}
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-min(answerMargin, time.Until(deadline)/4)))
		defer cancel()
	}
	body, err := json.Marshal(request)
	if err != nil {
		return []api.PendingNode{{Node: r.name, Reason: err.Error()}}
	}
	var (
		mu      sync.Mutex
		pending []api.PendingNode
		wg      sync.WaitGroup
	)
	asked := 0
	for _, m := range r.node.State().Members {
		if m.Witness || m.Waiting != "" || !m.Reachable || wait == api.WaitLeader && !m.Leader {
			continue
		}
		asked++
		wg.Go(func() {
			if reason := r.awaitKernel(ctx, m, body); reason != "" {
				mu.Lock()
				defer mu.Unlock()
				pending = append(pending, api.PendingNode{Node: m.Name, Reason: reason})
			}
		})
	}
	wg.Wait()
	if asked == 0 {
		return []api.PendingNode{{Node: r.name, Reason: "no director is reachable to confirm the write"}}
	}
	slices.SortFunc(pending, func(a, b api.PendingNode) int { return strings.Compare(a.Node, b.Node) })
	return pending
}

func (r *replica) awaitKernel(ctx context.Context, m cluster.Member, body []byte) (reason string) {
	answer, err := r.node.Call(ctx, m.ID, methodApplied, body)
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return "timed out before the change was in the kernel"
	default:
		return err.Error()
	}
	return string(answer)
}
