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

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/internal/needs"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/quiet"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/track"
)

const (
	// pollInterval is the time between looks at the needs whose change the kernel does not report.
	pollInterval = 2 * time.Second
	// The pause after a look is a multiple of its duration, within these limits.
	restShare        = 20
	minRest, maxRest = 50 * time.Millisecond, time.Second
	// askAgain is how long the answer lasts that no other director sets a mark.
	askAgain = 10 * time.Second
)

// Config holds what a Watcher needs.
type Config struct {
	Examiner func() Examiner
	// Table returns the operator's table, and false until this director has caught up.
	Table func() (ipvs.Table, bool)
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
	started atomic.Pointer[map[string]bool] // the groups that this director owns, and whose hook active has ended
	found   atomic.Pointer[findings]

	// The rest belongs to Run.
	table     ipvs.Table
	list      []needs.Need
	hooks     map[needs.Key]hookRecord
	elsewhere map[needs.Key]bool // of the marks that this director lacks: another one sets it
	asked     time.Time
}

type findings struct{ faults, notes []fault.Fault }

// A hookRecord is what the tenures of this director have shown about a need that its hook active may supply.
type hookRecord struct {
	supplied bool // it has been met in this tenure
	failed   bool // it was not, although the hook had ended, and has not been met since
}

// New returns a Watcher.
func New(c Config) *Watcher {
	w := &Watcher{cfg: c, wake: notify.NewPing()}
	w.started.Store(&map[string]bool{})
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
	started := map[string]bool{}
	for name, s := range groups {
		if !s.Ended.IsZero() {
			started[name] = true
		}
	}
	if before := w.started.Swap(&started); !maps.Equal(*before, started) {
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

	for ctx.Err() == nil {
		began := time.Now()
		w.update(ctx, began)
		rested := time.Now().Add(min(max(restShare*time.Since(began), minRest), maxRest))

		w.await(ctx, began, deaf != nil || slices.ContainsFunc(w.list, isPolled))
		if rest := time.Until(rested); rest > 0 {
			notify.Sleep(ctx, rest)
		}
	}
	return nil
}

// await returns when the next look is due after the one at the time last, or when ctx ends.
func (w *Watcher) await(ctx context.Context, last time.Time, polls bool) {
	var poll <-chan time.Time
	if polls {
		poll = time.After(quiet.UntilBeat(pollInterval))
	}

	for {
		rounds := w.cfg.Rounds()
		if table, known := w.cfg.Table(); known && !table.Same(w.table) {
			return
		}

		select {
		case <-ctx.Done():
		case <-w.wake:
		case <-poll:
		case <-rounds:
			if time.Since(last) < pollInterval { // a scan has several rounds
				continue
			}
		}
		return
	}
}

// isPolled reports whether the lack of n can be a fault that must not wait for a scan, and that nothing reports.
func isPolled(n needs.Need) bool { return n.Kind == needs.Mark || n.Kind == needs.Conntrack && n.SNAT }

// update looks at the host once.
func (w *Watcher) update(ctx context.Context, now time.Time) {
	table, known := w.cfg.Table()
	if !known {
		return
	}
	if !table.Same(w.table) {
		w.table = table

		// The converge loop makes the kernel load these modules, and reports its refusal.
		w.list = slices.DeleteFunc(needs.Of(table), func(n needs.Need) bool { return n.Kind == needs.Module })
	}

	// The hooks are read first, so that the host is seen as they have left it.
	started, e := *w.started.Load(), w.cfg.Examiner()
	results := e.examine(w.list)
	w.confirmMarks(ctx, results, now)
	w.considerHooks(e, started, results)
	w.publish(results, now)
}

// confirmMarks makes a fault of each missing mark that another director sets. That shows that the service has clients,
// and that its rule is of a kind that can be read.
func (w *Watcher) confirmMarks(ctx context.Context, results []needs.Result, now time.Time) {
	var missing []needs.Need
	due := now.Sub(w.asked) >= askAgain
	for i, n := range w.list {
		if n.Kind == needs.Mark && !n.Doubtful && results[i].Missing() {
			missing = append(missing, n)
			set, asked := w.elsewhere[n.Key]
			due = due || set || !asked
		}
	}

	elsewhere := map[needs.Key]bool{}
	for _, n := range missing {
		elsewhere[n.Key] = w.elsewhere[n.Key]
	}
	if due && len(missing) > 0 {
		w.asked = now

		// If nobody answers, the last answer stands.
		answers := w.cfg.AskOthers(ctx, missing)
		for i, n := range missing {
			sets := func(theirs []needs.Result) bool { return theirs[i].State == needs.Met }
			if len(answers) > 0 {
				elsewhere[n.Key] = slices.ContainsFunc(answers, sets)
			}
		}
	}
	w.elsewhere = elsewhere

	for i, n := range w.list {
		if elsewhere[n.Key] {
			results[i].State = needs.Lacking
			results[i].Message += ", although another director has one"
		}
	}
}

// considerHooks leaves to the hook active what it may still supply. A hook that has failed to do so excuses nothing on a
// standby either, or the VIPs would circle among directors that all lack the need.
func (w *Watcher) considerHooks(e Examiner, started map[string]bool, results []needs.Result) {
	records := map[needs.Key]hookRecord{}
	for i, n := range w.list {
		if !e.awaitsHook(n) {
			continue
		}

		r, record, owns := &results[i], w.hooks[n.Key], started[n.Group]
		record.supplied = owns && (record.supplied || r.State == needs.Met)
		record.failed = r.Missing() && (record.failed || owns && !record.supplied)
		records[n.Key] = record

		switch {
		case !owns && !record.failed:
			*r = leftToHook(*r)
		case n.Kind == needs.Mark && !n.Doubtful && record.supplied && r.Missing(): // only an owner may ever have the rule
			r.State = needs.Lacking
		}
	}
	w.hooks = records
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
	if n.Kind == needs.Mark {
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
