// Package track watches what a director needs to be eligible: interfaces, gateways, and the processes,
// ports and files of its own host.
//
// Package health probes gateways and ports. This package only watches objects that need no probe.
//
// On a standby, a program that follows the VIPs gets only remarks, which never change eligibility (standby.go and
// starts.go). unitstate.go says what the state of a unit means, and unitstory.go has the words for it.
package track

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// Config configures a Tracker.
type Config struct {
	Objects []Object
	Probes  health.Config // for objects with a check
	Logger  *slog.Logger  // nil discards messages

	// DataDir is where the outcomes of the starts of programs with OwnerOnly, and the passes of objects that are
	// Required, outlast the process. Empty: they do not.
	DataDir string
	// UsedBefore says that an earlier agent has run with DataDir. It may have started programs without leaving such a record.
	UsedBefore bool
	// MayPrepare reports whether what starts the unit of an object may first create, unmask or correct it. If the tracker
	// has missed all its starts, the state in which that unit rests is then no fault. It must not block. nil: never.
	MayPrepare func(Object) bool
}

// Tracker watches objects while Run is running. Its methods are safe for concurrent use, and Faults never blocks.
type Tracker struct {
	probes    health.Config
	log       *slog.Logger
	flags     func(name string) (flags net.Flags, exists bool, err error)
	subscribe func(ctx context.Context, changed notify.Ping) error
	look      func(o Object, wake notify.Ping) looker

	mayPrepare func(Object) bool

	wanted  notify.Change // entries or trial has changed
	checked notify.Change // an entry was checked for the first time
	changed notify.Change // a fault has begun, changed or ended

	startsPath string            // empty: nothing is stored
	stored     map[string]memory // what that file has; only store uses it
	learned    notify.Ping       // it may be outdated

	mu      sync.Mutex // guards the fields below, and the state of the entries
	entries []*entry
	trial   []*entry // watched, but without effect; see Try
	owned   map[string]Start
}

// An entry is an object and its faults. A fault without a message is none.
type entry struct {
	Object
	failing fault.Fault // by the last result
	unknown fault.Fault // why there is no current result
	checked bool        // it has had a result, or a reason for none

	kind string
	evidence
	place place
	ports []port
	doubt doubt

	standby standbyLook
	past    *past
}

// New returns a tracker of the objects in c. Their state is unknown until Run has checked them.
func New(c Config) *Tracker {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.MayPrepare == nil {
		c.MayPrepare = func(Object) bool { return false }
	}
	c.Probes.Logger = c.Logger
	t := &Tracker{probes: c.Probes, log: c.Logger, flags: interfaceFlags, subscribe: subscribeInterfaces, look: newLooker, learned: notify.NewPing()}
	t.mayPrepare = c.MayPrepare
	t.Set(c.Objects)
	if c.DataDir != "" {
		t.startsPath = filepath.Join(c.DataDir, startsFile)
		t.stored = t.recall(c.UsedBefore)
	}
	return t
}

func newEntry(o Object, p *past) *entry {
	e := &entry{
		Object:  o,
		past:    p,
		failing: fault.Fault{Code: o.code(), Subject: fault.Subject{Interface: o.Interface, Tracked: o.ID(), Groups: o.Groups}, Object: cmp.Or(o.Interface, o.String()), Lag: o.lag()},
	}
	e.kind, _ = o.Summary(netip.Addr{})
	e.failing.Unwanted = o.Invert || o.Process != "" && !o.program()
	e.failing.Delay = o.lag() + time.Duration(max(o.Check.Fall-1, 0))*time.Duration(cmp.Or(o.Check.Retry, o.Check.Interval))
	e.failing.Linger = time.Duration(o.Check.Rise+1) * o.lag() // a failing probe may be under way
	e.unknown = fault.Fault{
		Code: fault.TrackedUnknown, Subject: e.failing.Subject, Object: e.failing.Object, Lag: o.lag(),
		Message: o.uncertainty("it has no result yet"), Since: time.Now(),
	}
	for _, f := range []*fault.Fault{&e.failing, &e.unknown} {
		f.Optional, f.OwnerOnly, f.NoFaultHook = o.Optional, o.OwnerOnly, o.NoFaultHook
	}
	if o.Primary {
		e.unknown.Code = fault.PrimaryUnknown
	}
	return e
}

// Faults returns the current faults, sorted by message. An object whose state is
// unknown also keeps the fault of its last result.
func (t *Tracker) Faults() []fault.Fault {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.faultsOf(t.entries)
}

func (t *Tracker) faultsOf(entries []*entry) (list []fault.Fault) {
	for _, e := range entries {
		for _, f := range []fault.Fault{e.failing, e.unknown} {
			switch {
			case f.Message == "":
			case e.OwnerOnly:
				list = append(list, t.asOwner(e, f)...)
			default:
				list = append(list, e.asRequired(f))
			}
		}
	}
	slices.SortFunc(list, func(a, b fault.Fault) int { return strings.Compare(a.Message, b.Message) })
	return list
}

// Run watches until ctx is done, then returns nil. It works in the network namespace of the
// process and may be called once.
func (t *Tracker) Run(ctx context.Context) error {
	var all sync.WaitGroup
	defer all.Wait()
	start := func(watch func(context.Context)) (stop func()) {
		ctx, cancel := context.WithCancel(ctx)
		all.Go(func() { watch(ctx) })
		return cancel
	}
	if t.startsPath != "" {
		all.Go(func() { t.store(ctx) })
	}
	type job struct {
		*entry
		standby bool
	}
	running := map[job]func(){}
	var interfaces []*entry // one goroutine watches all of them
	stopInterfaces := func() {}
	for {
		changed := t.wanted.Next()
		t.mu.Lock()
		var wanted []job
		for _, e := range slices.Concat(t.entries, t.trial) {
			if idle := t.idle(e); !idle || e.program() {
				wanted = append(wanted, job{e, idle})
			}
		}
		t.mu.Unlock()
		for j, stop := range running {
			if !slices.Contains(wanted, j) {
				stop()
				delete(running, j)
			}
		}
		var links []*entry
		for _, j := range wanted {
			switch e := j.entry; {
			case e.Interface != "":
				links = append(links, e)
			case running[j] != nil:
			case j.standby:
				running[j] = start(func(ctx context.Context) { t.watchStandby(ctx, e) })
			case e.probed():
				running[j] = start(func(ctx context.Context) { t.probe(ctx, e) })
			default:
				running[j] = start(func(ctx context.Context) { t.watch(ctx, e) })
			}
		}
		if !slices.Equal(links, interfaces) {
			stopInterfaces()
			if interfaces = links; len(links) > 0 {
				stopInterfaces = start(func(ctx context.Context) { t.watchInterfaces(ctx, links) })
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// set records a result: what is wrong with the object, or "".
func (t *Tracker) set(e *entry, problem string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.record(e, attempt{sight: sight{problem: problem}, began: time.Now(), decisive: true})
}

// record adds an attempt. The caller holds t.mu.
func (t *Tracker) record(e *entry, a attempt) {
	starting := t.excused(e)
	e.prove(a)
	if a.problem == "" && !e.past.passed {
		e.past.passed = true
		t.learned.Send()
	}
	if e.OwnerOnly && !t.idle(e) { // a look may end after the hook standby has begun
		t.learnAsOwner(e, starting)
	}
	if !a.decisive {
		return
	}
	e.unknown.Message, e.failing.Remedy = "", a.remedy
	if e.Primary || e.Optional { // it may never pass here, and be right
		e.failing.Remedy = ""
	}
	// The other directors may be held back too, and need the usual time to notice the same failure.
	relapses := e.failing.Code == fault.TrackedCheck && e.failing.HeldBack && a.problem != ""
	if relapses {
		e.failing.Since = time.Now()
	}
	e.failing.HeldBack = a.heldBack
	if a.heldBack {
		a.problem = e.String() + " passes again, but is held back because it has failed often"
		e.failing.Remedy = "wait for up to a minute"
	}
	t.update(&e.failing, a.problem, a.lasted)
	t.noteChecked(e)
}

// setUnknown records why a check has no result.
func (t *Tracker) setUnknown(e *entry, why string) { t.setMissing(e, health.Missing{Reason: why}) }

func (t *Tracker) setMissing(e *entry, m health.Missing) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e.unknown.Remedy = m.Remedy
	t.update(&e.unknown, e.uncertainty(m.Reason), 0)
	t.noteChecked(e)
}

func (t *Tracker) noteChecked(e *entry) {
	if !e.checked {
		e.checked = true
		t.checked.Tell()
	}
}

// update changes the message of f. A fault that continues keeps its start time.
func (t *Tracker) update(f *fault.Fault, message string, lasted time.Duration) {
	switch {
	case message == f.Message:
		return
	case message == "":
		t.log.Info("tracked: the fault has ended", "object", f.Object)
	case f.Code == fault.NotPrimary:
		t.log.Info("tracked: this node is not the primary: " + message)
	case f.OwnerOnly: // it may still be starting
		t.log.Info("tracked: " + message)
	case f.Harmless():
		t.log.Info("tracked: an optional check does not pass: " + message)
	default:
		t.log.Warn("tracked: " + message)
	}
	if f.Message == "" {
		f.Since = time.Now().Add(-lasted)
	}
	f.Message = message
	t.changed.Tell()
}
