package replica

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

const (
	undoTimeout = 5 * time.Second        // for one attempt to undo a change
	undoRetry   = 100 * time.Millisecond // between attempts
	undoPause   = time.Second            // between looks at a rollback that has to wait
)

// UndoUnconfirmed undoes each change that is not confirmed in time.
func (r *Replica) UndoUnconfirmed(ctx context.Context, log *events.Log) error {
	if !r.followLeader(ctx) {
		return nil
	}
	var watch stopwatch[uint64]
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed := r.changed.Next()
		state := r.machine.State()
		newest, wait := state.Unconfirmed(), time.Hour
		var delayed *api.Fault
		if now := time.Now(); newest == nil {
			watch.look(nil, now)
		} else {
			watch.look(map[uint64]time.Time{newest.Number: newest.Time}, now)
			wait = watch.left(newest.Number, newest.Confirm.Duration(), now)
			if wait <= 0 {
				wait = undoRetry
				if r.node.State().IsLeader {
					if delayed = r.delay(ctx, state); delayed != nil {
						wait = undoPause
					} else {
						r.undo(ctx, state, log)
					}
				}
			}
		}
		if r.delayed.Swap(delayed) == nil && delayed != nil {
			r.log.Warn(delayed.Message)
		}
		timer.Reset(wait)
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-timer.C:
		}
	}
}

// DelayedRollback returns why an automatic rollback that is due has to wait, or nil. Only the leader knows it.
func (r *Replica) DelayedRollback() *api.Fault { return r.delayed.Load() }

// delay returns a fault if the rollback of the newest change in s would now stop a working VIP, or give it to a replica.
func (r *Replica) delay(ctx context.Context, s fsm.State) *api.Fault {
	history := s.History()
	newest, former := history[len(history)-1].Number, history[len(history)-2].Number
	after, err := s.Preview(fsm.Command{ID: "plan", Request: fsm.Rollback{To: former, Unconfirmed: true}})
	if err != nil {
		return nil // undo reports it
	}
	why, remedy := r.unsafe(ctx, s, after), "to keep the change: ipvs-ha confirm; to undo it anyway: ipvs-ha rollback --force"
	if why == "" && len(regroupedInService(s, after)) > 0 {
		why, remedy = strings.ReplaceAll(r.checkDirectors(ctx, s, after), "\n", " "), "to keep the change instead: ipvs-ha confirm"
	}
	if why == "" {
		return nil
	}
	f := reply.Fault(fault.RollbackWaits, fmt.Sprintf("revision %d was not confirmed, but its rollback waits: %s", newest, why))
	f.Remedy = remedy
	return &f
}

// regroupedInService returns the VIPs of both states that change groups, and do not wait already.
func regroupedInService(before, after fsm.State) []netip.Addr {
	moved := after.Regrouped(before)
	if len(moved) == 0 {
		return nil
	}
	states := map[netip.Addr]int{}
	for _, v := range slices.Concat(before.Table().AllVIPs(), after.Table().AllVIPs()) {
		states[v.Prefix.Addr()]++
	}
	return slices.DeleteFunc(moved, func(a netip.Addr) bool { return states[a] < 2 || before.Slots().Of(a) == slot.Waiting })
}

// unsafe returns why the step between two states could take an address from its primary, or "".
func (r *Replica) unsafe(ctx context.Context, before, after fsm.State) string {
	for _, w := range r.untracked(ctx, before, after) {
		if w.Blocks || w.Code == impact.TwoPrimaries {
			return w.Message
		}
	}
	return ""
}

// undo restores the table as it was before the newest change in s, unless the change was confirmed meanwhile.
func (r *Replica) undo(ctx context.Context, s fsm.State, log *events.Log) {
	ctx, cancel := context.WithTimeout(ctx, undoTimeout)
	defer cancel()
	history := s.History()
	newest, former := history[len(history)-1], history[len(history)-2].Number
	reason := fmt.Sprintf("revision %d was not confirmed within %s", newest.Number, newest.Confirm)
	c := fsm.Command{
		ID:         fmt.Sprintf("undo-%d", newest.Number), // an attempt whose answer was lost still counts
		IfRevision: &newest.Number,
		Request:    fsm.Rollback{To: former, Unconfirmed: true},
	}
	planned := fsm.Command{ID: "plan", Request: fsm.Rollback{To: former}}
	if after, err := s.Preview(planned); err == nil {
		c.Spared = r.spare(ctx, planned, s, after, api.CutLater, false).command.Spared
	}

	index, _, err := r.commit(ctx, r.withOrigin(c, rollbackMessage(former, reason)))
	if errors.Is(err, fsm.ErrConflict) { // the operator acted first
		return
	}
	if err != nil {
		r.log.Warn("cannot undo a change that was not confirmed", "revision", newest.Number, "error", err)
		return
	}
	_ = r.machine.Wait(ctx, index)                                                          // the leader has usually applied it
	for _, w := range impact.OfTracking(s.Table(), r.machine.State().Table(), r.Tracks()) { // no operator sees a plan
		r.log.Warn("after the automatic rollback: " + w.Message)
	}
	log.Add(api.Event{Kind: events.RolledBack, Cause: fmt.Sprintf("%s; the table is that of revision %d again", reason, former)})
}

// rollbackMessage returns the message that the history shows for a rollback. reason may be empty. It is truncated
// if the message would be too long.
func rollbackMessage(to uint64, reason string) string {
	return withReason(fmt.Sprintf("rollback to revision %d", to), reason)
}

func withReason(message, reason string) string {
	if reason != "" {
		message += ": " + reason
	}
	return shorten.Text(message, fsm.MaxMessage, "")
}
