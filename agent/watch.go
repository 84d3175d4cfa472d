package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/vip"
)

const (
	// changeLimit is the time after which an event reports an incomplete role change.
	changeLimit = 10 * time.Second
	// repeatLimit is the shortest time between two events of a kind that other hosts or programs can
	// cause at any rate.
	repeatLimit = time.Minute
)

// A watcher adds an event for each change in this node's role and VIPs.
type watcher struct {
	events  *events
	witness bool
	keeper  Keeper       // nil when this node takes no VIPs
	role    *currentRole // nil on a witness

	tenures chan cluster.Tenure // from the cluster
	// tenure is the newest tenure; nil = none. Only run writes it. It is not part of the role, because a witness
	// has tenures too, and because each tenure must become an event.
	tenure atomic.Pointer[cluster.Tenure]
}

// record receives the cluster's report of how this node became the leader, and how its leadership ended. It does
// not block.
func (w *watcher) record(t cluster.Tenure) {
	select {
	case w.tenures <- t:
	default: // run is blocked; the next tenure replaces this one
	}
}

// run adds events until ended is closed, which is after the handover of a node that is shutting down.
func (w *watcher) run(ctx context.Context, ended <-chan struct{}) error {
	w.events.add(api.Event{Kind: eventStarted, Cause: w.events.startCause()})
	roles := roleWatch{witness: w.witness, keeps: w.keeper != nil}
	var vips vipWatch
	stopping := ctx.Done()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		var changed, decided <-chan struct{}
		var r role
		if w.role != nil {
			decided, r = w.role.changed.Next(), w.role.get()
		}
		var s vip.Status
		if w.keeper != nil {
			changed, s = w.keeper.Changed(), w.keeper.Status()
		}
		now := boottime.Now()
		seen := observation{now: now, role: r, owner: s.Owner, held: s.HeldCount}
		for _, e := range slices.Concat(roles.look(seen), vips.look(now, s)) {
			w.events.add(e)
		}
		timer.Reset(min(roles.wait(now), vips.wait(now)))
		select {
		case t := <-w.tenures:
			w.tenure.Store(&t)
			for _, e := range roles.tell(t, boottime.Now()) {
				w.events.add(e)
			}
		case <-stopping:
			stopping = nil
			w.events.add(api.Event{Kind: eventStopping, Cause: stopCause(ctx)})
		case <-ended:
			if stopping != nil { // the cluster node has failed
				w.events.add(api.Event{Kind: eventStopping, Cause: stopCause(ctx)})
			}
			for len(w.tenures) > 0 {
				for _, e := range roles.tell(<-w.tenures, boottime.Now()) {
					w.events.add(e)
				}
			}
			for _, e := range roles.finish(boottime.Now()) {
				w.events.add(e)
			}
			return nil
		case <-changed:
		case <-decided:
		case <-timer.C:
		}
	}
}

// stopCause returns why the agent is shutting down. It waits for ctx to end, which happens immediately after the
// cluster node stops.
func stopCause(ctx context.Context) string {
	select {
	case <-ctx.Done():
	case <-time.After(time.Second):
		return "the agent is shutting down"
	}
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		return "the agent has failed: " + cause.Error()
	}
	return "the agent was asked to stop"
}

// An observation is the state of this node's role.
type observation struct {
	now   time.Duration // since boot
	role  role
	owner bool // the node answers for the VIPs
	held  int  // number of VIPs on the host
}

// A roleWatch returns an event when this node has become active, and when it is standby again. It
// follows one tenure at a time.
type roleWatch struct {
	witness bool
	keeps   bool // this node takes VIPs

	tenure  cluster.Tenure
	phase   phase
	ready   time.Duration // times of the steps that are not in tenure; 0: not done
	up      time.Duration
	shut    time.Duration
	gone    time.Duration
	dueLate time.Duration // when an event reports the phase as incomplete
}

type phase int

const (
	resting phase = iota // all events have been returned
	rising
	falling
)

// tell accepts the newest state of a tenure. It first returns the incomplete event of the previous phase.
func (w *roleWatch) tell(t cluster.Tenure, now time.Duration) (told []api.Event) {
	began := w.tenure.Term != t.Term || w.tenure.Leased != t.Leased
	if began || w.phase == rising {
		told = w.finish(now)
	}
	if began {
		w.ready, w.up = 0, 0
	}
	w.tenure, w.phase, w.dueLate = t, rising, now+changeLimit
	if t.Ended != 0 {
		w.phase, w.shut, w.gone = falling, 0, 0
	}
	return told
}

// look records the steps that are done, and returns the event of a complete phase.
func (w *roleWatch) look(s observation) []api.Event {
	done := false
	switch w.phase {
	case resting:
		return nil
	case rising:
		if w.ready == 0 && s.role.active && s.role.term == w.tenure.Term {
			w.ready = s.role.since
		}
		if w.up == 0 && s.owner {
			w.up = s.now
		}
		done = w.witness || w.ready != 0 && (!w.keeps || w.up != 0)
	case falling:
		if w.shut == 0 && !s.owner {
			w.shut = s.now
		}
		if w.gone == 0 && !s.owner && s.held == 0 {
			w.gone = s.now
		}
		done = !w.keeps || w.gone != 0
	}
	if done || s.now >= w.dueLate {
		return w.finish(s.now)
	}
	return nil
}

// wait returns the time until look must be called again, if nothing changes in the meantime.
func (w *roleWatch) wait(now time.Duration) time.Duration {
	if w.phase == resting {
		return time.Hour
	}
	return max(w.dueLate-now, 0)
}

// finish returns the event that reports the current phase, listing the steps completed so far.
func (w *roleWatch) finish(now time.Duration) []api.Event {
	t := w.tenure
	event := api.Event{Term: t.Term}
	switch w.phase {
	case rising:
		event.Kind, event.Cause = eventActive, riseCause(t)
		if w.witness {
			event.Kind = eventLeader
		}
		from := mark{"elected", t.Elected}
		switch {
		case t.Freed != 0 && (t.Stood == 0 || t.Freed <= t.Stood):
			from = mark{"lease ended", t.Freed}
		case t.Stood != 0:
			from = mark{"stood for election", t.Stood}
		}
		event.From = from.name
		steps := []mark{{"lease ended", t.Freed}, {"stood for election", t.Stood}, {"elected", t.Elected}, {"lease granted", t.Leased}, {"daemons ready", w.ready}, {"VIPs up", w.up}}
		event.Steps, event.TotalMS = stepsSince(from, steps)
		if w.keeps && w.up == 0 {
			event.Cause += "; the VIPs are not up yet, see status"
		}
	case falling:
		event.Kind, event.Cause = eventStandby, fallCause(t)
		if w.witness {
			event.Kind = eventFollower
		}
		event.Time = time.Now().Add(t.Ended - now)
		from := mark{"lease ended", t.Ended}
		event.From = from.name
		if w.keeps {
			event.Steps, event.TotalMS = stepsSince(from, []mark{{"fence shut", w.shut}, {"VIPs gone", w.gone}})
		}
	default:
		return nil
	}
	w.phase = resting
	return []api.Event{event}
}

// A mark is a step and the time since boot when it was done; 0: not done.
type mark struct {
	name string
	at   time.Duration
}

// stepsSince returns the time that each step took, in whole milliseconds that add up to the total.
func stepsSince(from mark, marks []mark) (steps []api.Step, total int64) {
	slices.SortStableFunc(marks, func(a, b mark) int { return cmp.Compare(a.at, b.at) })
	for _, m := range marks {
		if m.at == 0 || m.at < from.at || m.name == from.name {
			continue
		}
		ms := m.at.Milliseconds() - from.at.Milliseconds()
		steps = append(steps, api.Step{Name: m.name, MS: ms - total})
		total = ms
	}
	return steps, total
}

func riseCause(t cluster.Tenure) string {
	switch t.Rise {
	case lease.Succession:
		return fmt.Sprintf("succeeded %s, whose lease ended; this node called the election", t.Former)
	case lease.Handover:
		cause := fmt.Sprintf("leadership transferred from %s", t.Former)
		if t.Reason != "" {
			cause += ": " + t.Reason
		}
		return cause
	case lease.Resumption:
		return "the lease was granted again; no other node had led in between"
	}
	if t.Former == "" {
		return "elected; no leader was known before"
	}
	return fmt.Sprintf("elected after raft's election timeout; the former leader was %s", t.Former)
}

// servingCause returns in a few words why this node became the active director.
func servingCause(t cluster.Tenure) string {
	switch t.Rise {
	case lease.Succession:
		return fmt.Sprintf("succeeded %s, whose lease ended", t.Former)
	case lease.Handover:
		cause := "took over from " + t.Former
		if t.Reason != "" {
			cause += ": " + t.Reason
		}
		return cause
	case lease.Resumption:
		return "its lease had expired and was granted again"
	}
	if t.Former == "" {
		return "elected; no leader was known before"
	}
	return fmt.Sprintf("elected after the former leader, %s", t.Former)
}

func fallCause(t cluster.Tenure) string {
	switch t.Fall {
	case lease.Given:
		return fmt.Sprintf("released the lease for a transfer to %s: %s", t.Heir, t.Why)
	case lease.Unheard:
		if len(t.Silent) == 0 {
			return "lease not renewed: a majority of the voters did not grant it"
		}
		cause := "lease not renewed: no answer from " + strings.Join(t.Silent, ", ")
		if t.Since != 0 {
			cause += fmt.Sprintf(" in the last %d ms of the lease", max(t.Ended-t.Since, 0).Milliseconds())
		}
		return cause
	case lease.Stalled:
		return "lease not renewed: this node did not request the lease in time; the process was stopped, or the host too busy"
	case lease.Stopped:
		return "shut down without a handover"
	}
	return "a later term began"
}

// A vipWatch turns the keeper's counters into events: at most one of each kind per repeatLimit.
type vipWatch struct {
	fence, address, foreign counterWatch
}

type counterWatch struct {
	told uint64
	next time.Duration // earliest time of the next event
	late bool          // an event is due then
}

// look returns the events for what the keeper has counted since the last call.
func (w *vipWatch) look(now time.Duration, s vip.Status) (told []api.Event) {
	note := func(c *counterWatch, count uint64, kind, format string, args ...any) {
		fresh := count - c.told
		if c.late = fresh > 0 && now < c.next; fresh == 0 || c.late {
			return
		}
		c.told, c.next = count, now+repeatLimit
		cause := fmt.Sprintf(format, args...)
		if fresh > 1 {
			cause += fmt.Sprintf(" (the last of %d)", fresh)
		}
		told = append(told, api.Event{Kind: kind, Cause: cause})
	}
	note(&w.fence, s.FenceRebuilt, eventFence, "another program changed the nftables fence; the fence was rebuilt")
	note(&w.address, s.AddressesRepaired, eventAddress, "another program removed the VIP %s; the VIP was restored", s.Repaired)
	note(&w.foreign, s.ForeignAnnouncements, eventForeign, "%s announced the VIP %s; this node announced the VIP again", s.Foreign.MAC, s.Foreign.Address)
	return told
}

func (w *vipWatch) wait(now time.Duration) time.Duration {
	wait := time.Hour
	for _, c := range []counterWatch{w.fence, w.address, w.foreign} {
		if c.late {
			wait = min(wait, max(c.next-now, 0))
		}
	}
	return wait
}
