package hostneeds

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/needs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// pollInterval is the time between looks at the needs whose change the kernel does not report.
	pollInterval = 2 * time.Second
	// The pause after a look is a multiple of its duration, within these limits.
	restShare        = 20
	minRest, maxRest = 50 * time.Millisecond, time.Second
)

// Config holds what a Watcher needs.
type Config struct {
	Examiner func() Examiner
	// Table returns the operator's table and the drains, and false until this director has caught up.
	Table func() (ipvs.Table, ipvs.Drains, bool)
	// Rounds returns a channel that is closed after the next round of the converge loop, which follows each new table, and
	// each scan of the kernel. An idle Watcher so needs no timer.
	Rounds func() <-chan struct{}
	// AskOthers returns the results of the other directors that answer.
	AskOthers func(context.Context, []needs.Need) [][]needs.Result
	Logger    *slog.Logger
}

// A Watcher knows which needs of the table this director lacks.
type Watcher struct {
	cfg     Config
	wake    notify.Ping
	started atomic.Pointer[map[string]track.Start] // the groups that this director owns, and whose hook active has ended
	found   atomic.Pointer[findings]

	// The rest belongs to Run.
	rounds    <-chan struct{} // kept between the waits, because a scan may coincide with each poll
	table     ipvs.Table
	drains    ipvs.Drains
	list      []needs.Need
	seen      []needs.Result          // what the host has shown of each need
	seenAfter *map[string]track.Start // the value of started at the last look at the whole list
	examined  time.Time               // the time of that look
	hooks     map[needs.Key]hookRecord
	others    inquiry
}

type findings struct{ faults, notes []fault.Fault }

// New returns a Watcher.
func New(c Config) *Watcher {
	w := &Watcher{cfg: c, wake: notify.NewPing()}
	w.started.Store(&map[string]track.Start{})
	w.found.Store(&findings{})
	return w
}

// Lacks returns the lacks that cost clients, and the others. The caller must not modify them.
func (w *Watcher) Lacks() (faults, notes []fault.Fault) {
	f := w.found.Load()
	return f.faults, f.notes
}

// SetOwned is like that of track.Tracker.
func (w *Watcher) SetOwned(groups map[string]track.Start) {
	started := map[string]track.Start{}
	for name, s := range groups {
		if !s.Ended.IsZero() {
			started[name] = s
		}
	}
	if !maps.Equal(*w.started.Load(), started) {
		w.started.Store(&started)
		w.wake.Send()
	}
}

// Run keeps the result of Lacks up to date until ctx ends, and returns nil.
func (w *Watcher) Run(ctx context.Context) error {
	var listening sync.WaitGroup
	defer listening.Wait()

	const forwardingChanges = 1<<(unix.RTNLGRP_IPV4_NETCONF-1) | 1<<(unix.RTNLGRP_IPV6_NETCONF-1)
	changes, deaf := host.Subscribe(host.Interest{Groups: host.LinkChanges | forwardingChanges, Pause: minRest})
	if deaf == nil {
		listening.Go(func() { changes.Run(ctx, w.wake.Send) })
	}

	w.rounds = w.cfg.Rounds()
	for whole := true; ctx.Err() == nil; {
		began := time.Now()
		w.update(ctx, began, whole || deaf != nil)
		rested := time.Now().Add(min(max(restShare*time.Since(began), minRest), maxRest))

		whole = w.await(ctx, deaf != nil || slices.ContainsFunc(w.list, isPolled))
		if rest := time.Until(rested); rest > 0 {
			notify.Sleep(ctx, rest)
		}
	}
	return nil
}

// await returns when the next look is due, or when ctx ends. It reports whether that look must cover the whole list.
func (w *Watcher) await(ctx context.Context, polls bool) (whole bool) {
	var poll <-chan time.Time
	if polls {
		poll = time.After(quiet.UntilBeat(pollInterval))
	}

	for {
		if table, drains, known := w.cfg.Table(); known && !w.hasListed(table, drains) {
			return true
		}

		select {
		case <-ctx.Done():
		case <-w.wake:
		case <-poll:
			return false
		case <-w.rounds:
			w.rounds = w.cfg.Rounds()
			if time.Since(w.examined) < pollInterval { // a scan has several rounds
				continue
			}
		}
		return true
	}
}

func (w *Watcher) hasListed(table ipvs.Table, drains ipvs.Drains) bool {
	return table.Same(w.table) && slices.Equal(drains.List(), w.drains.List())
}

// isPolled reports whether the lack of n can be a fault that must not wait for a scan, and that nothing reports.
func isPolled(n needs.Need) bool { return n.Kind == needs.Mark || n.Kind == needs.Conntrack && n.SNAT }

// isUnwatched reports whether only doctor and the warnings examine n. The converge loop makes the kernel load the modules,
// and reports its refusal. The routes of a VIP follow it after a moment, so a look could note a lack that is none.
func isUnwatched(n needs.Need) bool {
	return n.Kind == needs.Module || n.Kind == needs.ReversePath && n.Routed
}

// update looks at the host once: at the whole list, or only at the polled needs.
func (w *Watcher) update(ctx context.Context, now time.Time, whole bool) {
	table, drains, known := w.cfg.Table()
	if !known {
		return
	}
	if !w.hasListed(table, drains) {
		w.table, w.drains = table, drains
		whole = true
		w.list = slices.DeleteFunc(needs.OfDrained(table, drains), isUnwatched)
	}

	// The hooks are read first, so that the host is seen as they have left it.
	started, e := w.started.Load(), w.cfg.Examiner()
	if whole || started != w.seenAfter {
		w.seen = e.examine(w.list)
		w.seenAfter = started
		w.examined = now
	} else {
		w.poll(e)
	}

	results := slices.Clone(w.seen)
	w.considerHooks(e, *started, results, now)
	w.confirm(ctx, results, now)
	w.publish(results, now)
}

// poll renews what is seen of the polled needs.
func (w *Watcher) poll(e Examiner) {
	l := e.newLook()
	for i, n := range w.list {
		if isPolled(n) {
			w.seen[i] = l.at(n)
		}
	}
}

// publish makes faults of the results.
func (w *Watcher) publish(results []needs.Result, now time.Time) {
	var next findings
	for i, n := range w.list {
		switch f := w.faultOf(n, results[i]); results[i].State {
		case needs.Lacking:
			next.faults = merge(next.faults, f)
		case needs.Noted:
			next.notes = merge(next.notes, f)
		}
	}

	before := w.found.Load()
	for _, f := range fault.Date(next.faults, before.faults, now) {
		w.cfg.Logger.Warn("this director lacks what the table needs", "object", f.Object, "error", f.Message, "remedy", f.Remedy)
	}
	fault.Date(next.notes, before.notes, now)
	w.found.Store(&next)
}

func (w *Watcher) faultOf(n needs.Need, r needs.Result) fault.Fault {
	f := fault.Fault{
		Subject: fault.Subject{Service: r.Service, Address: r.Address, Interface: r.Interface},
		Code:    r.Code, Object: r.Object, More: r.More, Message: r.Message, Remedy: r.Remedy,
	}
	f.Delay = w.hooks[n.Key].delay
	if n.MayBeUnused() {
		f.Lag = pollInterval
	}

	// An address says to which group the fault belongs.
	addressed := r.Address.IsValid() || r.Service.Addr.IsValid()
	if !addressed && n.Group != "" && len(w.table.Groups()) > 0 {
		f.Groups = ipvs.GroupNamesOf(n.Group)
	}
	return f
}

// merge adds f to list, or only its groups if list has it for others.
func merge(list []fault.Fault, f fault.Fault) []fault.Fault {
	for i, o := range list {
		if o.Code == f.Code && o.Object == f.Object && o.Message == f.Message {
			list[i].Groups = ipvs.GroupNamesOf(slices.Concat(o.Groups.List(), f.Groups.List())...)
			return list
		}
	}
	return append(list, f)
}
