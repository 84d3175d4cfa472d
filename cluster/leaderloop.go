package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/quiet"
)

const (
	leaderInterval = 250 * time.Millisecond // between checks in the leader loop, while this node leads
	followInterval = 5 * time.Second        // the same, while it does not
	changeTimeout  = 5 * time.Second        // for one raft configuration change
	stuckTimeout   = 5 * time.Second        // for a leadership transfer that blocks writes
)

// A task runs on the leader loop.
type task func(ctx context.Context)

// runLeader is the leader loop. While this node leads, it decides who votes, transfers
// leadership to a fitter or preferred director, and runs tasks one at a time. It acts on the current state,
// not on events. A leadership change wakes it. If a wake-up is lost, it acts when the interval has
// passed.
func (n *Node) runLeader(ctx context.Context) error {
	timer, err := quiet.NewTimer()
	if err != nil {
		return err
	}
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case task := <-n.tasks:
			task(ctx)
			continue
		case <-n.wakeLeader:
		case <-timer.C:
		}
		timer.Reset(quiet.UntilBeat(leaderInterval))
		if !n.raft.isLeader() {
			timer.Reset(followInterval)
			n.seating.follow()
			n.leadership.pending.Store(nil)
			n.proposer.blockedSince.Store(nil)
			continue
		}
		if since := n.proposer.blockedSince.Load(); since != nil && time.Since(*since) > stuckTimeout+2*n.cfg.Profile.Election {
			if n.proposer.blocked(ctx) {
				return errors.New("raft still refuses writes after a leadership transfer has ended; the process must restart")
			}
			n.proposer.blockedSince.Store(nil)
		}
		n.members.finishRecovery(ctx)
		n.seating.adjust(ctx)
		n.leadership.handOver(ctx)
		n.half.followOwner()
	}
}

// taskTimeout bounds a task. A leadership transfer may take two elections.
func (b *base) taskTimeout() time.Duration { return changeTimeout + 2*b.cfg.Profile.Election }

// onLeader runs f on the leader loop. An error matches errAgain if f did not run. If ctx ends
// first, f may still be running and the error matches ErrUnknown.
func onLeader[T any](ctx context.Context, b *base, f func(context.Context) (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	run := func(loop context.Context) {
		loop, cancel := context.WithTimeout(loop, b.taskTimeout())
		defer cancel()
		defer context.AfterFunc(ctx, cancel)()
		var r result
		if r.err = ctx.Err(); r.err == nil {
			r.value, r.err = f(loop)
		}
		done <- r
	}
	var none T
	if !b.raft.isLeader() {
		return none, errAgain
	}
	select {
	case b.tasks <- run:
	case <-ctx.Done():
		return none, fmt.Errorf("%w: the leader is busy", errAgain)
	}
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		return none, fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
	}
}

// await runs f, which may ignore ctx, and returns its result. If ctx ends first, await
// returns an error that matches ErrUnknown, and f keeps running. Calls into raft return when
// this node's leadership ends, at the latest.
func await[T any](ctx context.Context, f func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := f()
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
	}
}
