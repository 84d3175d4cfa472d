package replica

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/events"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/fsm"
)

const (
	undoTimeout = 5 * time.Second        // for one attempt to undo a change
	undoRetry   = 100 * time.Millisecond // between attempts
)

// UndoUnconfirmed undoes each change that is not confirmed in time. Every node runs the timer, so that a new leader
// can continue it.
//
// A node that is up to date counts from the moment it learns of the change. The nodes' clocks therefore do not
// matter. Only a node that has started since the change uses the time of the change.
func (r *Replica) UndoUnconfirmed(ctx context.Context, log *events.Log) error {
	if !r.followLeader(ctx) {
		return nil
	}
	state := r.machine.State()
	var due time.Time
	waiting := state.Unconfirmed()
	if waiting != nil {
		rest := time.Until(waiting.Time.Add(waiting.Confirm.Duration()))
		due = time.Now().Add(min(rest, waiting.Confirm.Duration()))
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed := r.changed.Next()
		state = r.machine.State()
		newest, wait := state.Unconfirmed(), time.Hour
		if newest != nil {
			if waiting == nil || waiting.Number != newest.Number {
				due = time.Now().Add(newest.Confirm.Duration())
			}
			wait = time.Until(due)
			if wait <= 0 {
				wait = undoRetry
				if r.node.State().IsLeader {
					r.undo(ctx, state, log)
				}
			}
		}
		waiting = newest
		timer.Reset(wait)
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-timer.C:
		}
	}
}

// undo restores the table as it was before the newest change in s, unless the change was confirmed meanwhile.
func (r *Replica) undo(ctx context.Context, s fsm.State, log *events.Log) {
	ctx, cancel := context.WithTimeout(ctx, undoTimeout)
	defer cancel()
	history := s.History()
	newest, former := history[len(history)-1], history[len(history)-2].Number
	reason := fmt.Sprintf("revision %d was not confirmed within %s", newest.Number, newest.Confirm)
	_, _, err := r.commit(ctx, r.withOrigin(fsm.Command{
		ID:         fmt.Sprintf("undo-%d", newest.Number), // an attempt whose answer was lost still counts
		IfRevision: &newest.Number,
		Request:    fsm.Rollback{To: former, Unconfirmed: true},
	}, rollbackMessage(former, reason)))
	if errors.Is(err, fsm.ErrConflict) { // the operator acted first
		return
	}
	if err != nil {
		r.log.Warn("cannot undo a change that was not confirmed", "revision", newest.Number, "error", err)
		return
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
	if len(message) > fsm.MaxMessage {
		message = strings.ToValidUTF8(message[:fsm.MaxMessage], "")
	}
	return message
}
