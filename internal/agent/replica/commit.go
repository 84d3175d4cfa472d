package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	maxRestages = 3                      // how many times lost parts of one write are proposed again
	stageRetry  = 100 * time.Millisecond // delay before an unanswered entry is proposed again
)

// commit proposes c, which has been checked, and returns its log index and result. A
// rejection by the state machine is a *fsm.Rejection; the other errors are those of
// cluster.Node.Propose.
//
// A new table may need several log entries. Only the last entry changes the table, and
// proposing an entry twice is harmless, so commit retries until ctx ends when the leader
// changes.
func (r *Replica) commit(ctx context.Context, c fsm.Command) (index uint64, result fsm.Result, err error) {
	return r.commitIf(ctx, c, func() error { return nil })
}

// commitIf is commit, unless condition fails just before the last entry is first proposed.
func (r *Replica) commitIf(ctx context.Context, c fsm.Command, condition func() error) (index uint64, result fsm.Result, err error) {
	entries, err := c.Entries()
	if err != nil {
		return 0, fsm.Result{}, err
	}

	isMet := false
	propose := func(ctx context.Context, entry []byte) (uint64, fsm.Result, error) {
		if !isMet && bytes.Equal(entry, entries[len(entries)-1]) {
			if err := condition(); err != nil {
				return 0, fsm.Result{}, err
			}
			isMet = true
		}
		return r.proposeEntry(ctx, entry)
	}
	if len(entries) == 1 {
		return propose(ctx, entries[0])
	}

	select {
	case r.staging <- struct{}{}:
		defer func() { <-r.staging }()
	case <-ctx.Done():
		return 0, fsm.Result{}, fmt.Errorf("wait for another large write: %w", ctx.Err())
	}
	return commitParts(ctx, entries, r.machine.State().Answered(c.ID), propose)
}

// commitParts proposes the entries of one command in order. done means that the last entry has already been
// applied: commitParts then only proposes this entry again, to get its answer.
func commitParts(ctx context.Context, entries [][]byte, done bool, propose func(context.Context, []byte) (uint64, fsm.Result, error)) (index uint64, result fsm.Result, err error) {
	last, next := len(entries)-1, 0
	if done {
		next = last
	}
	for lost, inDoubt := 0, false; ; {
		index, result, err = propose(ctx, entries[next])
		_, alone := errors.AsType[*cluster.AloneError](err)
		disk, unwritable := errors.AsType[*cluster.DiskError](err)
		switch {
		case unwritable && inDoubt:
			return 0, fsm.Result{}, fmt.Errorf("commit the new table: %w: %s", cluster.ErrUnknown, disk.Reason())
		case alone && inDoubt:
			return 0, fsm.Result{}, fmt.Errorf("commit the new table: %w: the other director was lost meanwhile", cluster.ErrUnknown)
		case alone, unwritable:
			return 0, fsm.Result{}, err
		case errors.Is(err, fsm.ErrNotStaged) && lost < maxRestages:
			lost++
			next = min(result.Staged, last)
			continue
		case err == nil && next < last:
			next = min(max(result.Staged, next+1), last)
			continue
		case errors.Is(err, cluster.ErrUnknown), errors.Is(err, cluster.ErrNoLeader):
			inDoubt = inDoubt || next == last && errors.Is(err, cluster.ErrUnknown)
		default:
			return index, result, err
		}
		if !notify.Sleep(ctx, stageRetry) {
			if inDoubt {
				return 0, fsm.Result{}, fmt.Errorf("commit the new table: %w: %v", cluster.ErrUnknown, err)
			}
			return 0, fsm.Result{}, fmt.Errorf("propose part %d of %d of the new table; the table is unchanged: %w: %v", next+1, last, cluster.ErrNoLeader, err)
		}
	}
}

// proposeEntry proposes one log entry and returns its index and result. It returns a
// rejection as an error as well.
func (r *Replica) proposeEntry(ctx context.Context, entry []byte) (uint64, fsm.Result, error) {
	index, response, err := r.node.Propose(ctx, entry)
	if err != nil {
		return 0, fsm.Result{}, err
	}
	result, err := fsm.DecodeResult(response)
	if err == nil && result.Rejected != nil {
		err = result.Rejected
	}
	return index, result, err
}
