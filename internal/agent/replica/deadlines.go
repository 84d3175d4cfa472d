package replica

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	expireTimeout = 2 * time.Second
	expireRetry   = 250 * time.Millisecond
	// overdueAfter outlasts an election, so that no director acts alone on an end that is merely on its way.
	overdueAfter = 3 * time.Second
)

// EndDeadlines ends the deadlines of drains and the delays of deleted servers. The leader does that through the log.
// A standby must not act alone: one that has removed a server early still gets copies of its connections, and would
// send them there after a move.
func (r *Replica) EndDeadlines(ctx context.Context) error {
	if !r.CatchUp(ctx) {
		return nil
	}
	var watch deadlineWatch
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed := r.changed.Next()
		due, overdue, wait := watch.due(r.State().Effective().Drains().Countdowns(), time.Now())
		slices.SortFunc(overdue, func(a, b ipvs.Countdown) int { return cmp.Or(a.Server.Compare(b.Server), a.Since.Compare(b.Since)) })
		if !slices.Equal(overdue, r.Overdue()) {
			r.overdue.Store(&overdue)
			r.changed.Tell()
		}
		if len(due) > 0 && r.node.State().IsLeader {
			r.expire(ctx, due[:min(len(due), fsm.MaxExpire)])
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

// Overdue returns the deadlines and delays that have passed, and that the cluster cannot end. A director that serves
// ends them in its own kernel. Changed tells of a new result, which must not be modified.
func (r *Replica) Overdue() []ipvs.Countdown {
	if list := r.overdue.Load(); list != nil {
		return *list
	}
	return nil
}

// OverdueDeadlines returns a fault that names the servers of Overdue, or nil.
func (r *Replica) OverdueDeadlines() *api.Fault {
	overdue := r.Overdue()
	if len(overdue) == 0 {
		return nil
	}
	return new(reply.Fault(fault.DeadlineWaits, "the deadline or delete_delay of "+serversOf(overdue)+" has passed, and has ended only on the directors that serve, because the cluster accepts no changes"))
}

// beginning identifies a countdown even after a repeated drain has shortened it.
type beginning struct {
	server netip.AddrPort
	since  time.Time
}

type deadlineWatch struct{ stopwatch[beginning] }

// due returns the countdowns that have passed, those of them that should have ended by now, and the time until the next call.
func (w *deadlineWatch) due(running []ipvs.Countdown, now time.Time) (due, overdue []ipvs.Countdown, wait time.Duration) {
	stored := map[beginning]time.Time{}
	for _, c := range running {
		stored[beginning{c.Server, c.Since}] = c.Since
	}
	w.look(stored, now)
	wait = time.Hour
	for _, c := range running {
		left := w.left(beginning{c.Server, c.Since}, c.Length.Duration(), now)
		if left <= -overdueAfter {
			overdue = append(overdue, c)
		}
		if left <= 0 {
			due = append(due, c)
			left = expireRetry
		}
		wait = min(wait, left)
	}
	return due, overdue, wait
}

func (r *Replica) expire(ctx context.Context, due []ipvs.Countdown) {
	ctx, cancel := context.WithTimeout(ctx, expireTimeout)
	defer cancel()
	if _, _, err := r.Propose(ctx, fsm.Command{ID: "deadlines", Request: fsm.Expire(due)}); err != nil {
		r.log.Debug("the end of a deadline is not in the cluster's log yet", "error", err)
		return
	}
	r.log.Info("the deadline or delete_delay of real servers has passed; their remaining connections end", "servers", serversOf(due))
}

func serversOf(countdowns []ipvs.Countdown) string {
	var names []string
	for _, c := range countdowns {
		names = append(names, ipvs.Target{Address: c.Server.Addr(), Port: c.Server.Port()}.String())
	}
	slices.Sort(names)
	return shorten.SomeOf(slices.Compact(names))
}
