package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
)

const (
	leaderInterval = 250 * time.Millisecond // between checks in the leader loop, while this node leads
	idleInterval   = time.Second            // the same, after it has had nothing to watch for idleAfter
	followInterval = 5 * time.Second        // the same, while it does not lead
	idleAfter      = 5 * time.Second
	changeTimeout  = 5 * time.Second // for one raft configuration change
	stuckTimeout   = 5 * time.Second // for a leadership transfer that blocks writes
)

// A task runs on the leader loop.
type task func(ctx context.Context)

// runLeader is the leader loop. While this node leads, it decides who votes, transfers
// leadership to a fitter or preferred director, and runs tasks one at a time. It acts on the current state,
// not on events. A leadership change wakes it. If a wake-up is lost, it acts when the interval has
// passed.
func (n *Node) runLeader(ctx context.Context) error {
	timer, err := quiet.TimerOf(n.cfg.newAlarm)
	if err != nil {
		return err
	}
	defer timer.Stop()
	var pace leaderPace
	for {
		woken := false
		select {
		case <-ctx.Done():
			return nil
		case task := <-n.tasks:
			task(ctx)
			if pace.next(n.cfg.Now(), false) == idleInterval {
				timer.Reset(leaderInterval)
			}
			pace.next(n.cfg.Now(), true)
			continue
		case <-n.wakeLeader:
			woken = true
		case <-timer.C:
		}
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
		timer.Reset(quiet.UntilBeat(pace.next(n.cfg.Now(), woken || n.leadership.watches())))
	}
}

// A leaderPace slows the leader loop down while it has nothing to watch.
type leaderPace struct{ busy time.Duration }

// next returns the interval of the loop.
func (p *leaderPace) next(now time.Duration, busy bool) time.Duration {
	if busy {
		p.busy = now
	}
	if now-p.busy < idleAfter {
		return leaderInterval
	}
	return idleInterval
}

// watches reports whether time alone, or another node's report, may give the leader loop work: this node is not fit, a
// director wants to fail back, or a member has no vote.
func (l *leadership) watches() bool {
	return l.pending.Load() == nil || len(l.claimants()) > 0 ||
		slices.ContainsFunc(l.raft.servers(), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

// taskTimeout bounds a task. A leadership transfer may take two elections, and a change of the voters waits for
// the stretched leases that rest on the earlier ones.
func (b *base) taskTimeout() time.Duration {
	return changeTimeout + 2*b.cfg.Profile.Election + b.cfg.Profile.Stretch
}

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
		switch {
		case ctx.Err() != nil:
			r.err = ctx.Err()
		// The loop may have been busy handing leadership over.
		case !b.raft.isLeader():
			r.err = errAgain
		default:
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
