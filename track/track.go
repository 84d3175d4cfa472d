// Package track watches what a director needs to be eligible: interfaces, gateways, and the processes,
// ports and files of its own host.
//
// Package health probes gateways and ports. This package only watches objects that need no probe.
package track

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/health"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// Config configures a Tracker.
type Config struct {
	Objects []Object
	Probes  health.Config // for objects with a check
	Logger  *slog.Logger  // nil discards messages
}

// Tracker watches objects while Run is running. Faults is safe for concurrent use and never blocks.
type Tracker struct {
	interfaces []string
	local      []Object // processes, units and files
	probed     []Object
	prober     *health.Prober
	log        *slog.Logger
	list       interfaceLister
	subscribe  func(ctx context.Context, changed notify.Ping) error
	look       func(o Object, wake notify.Ping) looker

	mu     sync.Mutex
	faults map[key]fault.Fault
}

// key identifies a fault.
type key struct {
	object  string
	unknown bool // the state of the object is unknown
}

// New returns a tracker of the objects in c.
func New(c Config) *Tracker {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	t := &Tracker{log: c.Logger, list: listInterfaces, subscribe: subscribeInterfaces, look: newLooker, faults: map[key]fault.Fault{}}
	for _, o := range c.Objects {
		switch {
		case o.Interface != "":
			t.interfaces = append(t.interfaces, o.Interface)
		case o.probed():
			t.probed = append(t.probed, o.withDefaults())
		default:
			t.local = append(t.local, o.withDefaults())
		}
	}
	slices.Sort(t.interfaces)
	t.interfaces = slices.Compact(t.interfaces)
	if len(t.probed) > 0 {
		c.Probes.Logger = c.Logger
		t.prober = health.New(c.Probes)
	}
	return t
}

// Faults returns the current faults, sorted by message. The object of a fault is the name of
// an interface, or names another object, such as "process haproxy".
func (t *Tracker) Faults() []fault.Fault {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.faults) == 0 {
		return nil
	}
	list := make([]fault.Fault, 0, len(t.faults))
	for _, f := range t.faults {
		list = append(list, f)
	}
	slices.SortFunc(list, func(a, b fault.Fault) int { return strings.Compare(a.Message, b.Message) })
	return list
}

// Run watches until ctx is done, then returns nil. It works in the network namespace of the
// process and may be called once.
func (t *Tracker) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	if len(t.interfaces) > 0 {
		group.Go(func() error { t.watchInterfaces(ctx); return nil })
	}
	for _, o := range t.local {
		group.Go(func() error { t.watch(ctx, o); return nil })
	}
	if t.prober != nil {
		group.Go(func() error { return t.prober.Run(ctx) })
		group.Go(func() error { t.watchProbes(ctx); return nil })
	}
	return group.Wait()
}

// set sets the fault of an object. An empty message clears the fault; a changed message keeps the fault's
// start time.
func (t *Tracker) set(k key, f fault.Fault) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before, had := t.faults[k]
	switch {
	case f.Message == "" && had:
		delete(t.faults, k)
		t.log.Info("tracked: the fault has ended", "object", k.object)
	case f.Message != before.Message:
		f.Object, f.Since = k.object, before.Since
		if !had {
			f.Since = time.Now()
		}
		t.faults[k] = f
		t.log.Warn("tracked: " + f.Message)
	}
}
