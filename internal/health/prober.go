package health

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/ipvs-ha/ipvs-ha/internal/health/pinged"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Config describes the host that a Prober runs on. All fields are optional.
type Config struct {
	Seed         string                 // differs between directors, such as the node's id
	Networks     map[string]string      // interfaces by the names that ipvs.Check.Network uses
	CAs          map[string]string      // PEM files by the names that ipvs.TLSCheck.CA uses
	Certificates map[string]Certificate // by the names that ipvs.TLSCheck.Cert uses
	Commands     Runner                 // runs the commands of exec checks; without it they have no result
	// ServiceMark returns the firewall mark that steers a packet for a virtual service to one of its
	// real servers; 0 means that there is none yet. Without it, probes through a service have no
	// result. Any goroutine may call it.
	ServiceMark func(service ipvs.ServiceKey, server netip.AddrPort) uint32
	Logger      *slog.Logger // nil discards messages

	Sources map[string][]netip.Addr // by the names that ipvs.Check.Source uses; at most one of each family
	// IsVirtual reports whether an address moves between the directors. Probes from it rest while this host
	// lacks it, and are not in Status.Missing. Any goroutine may call it.
	IsVirtual func(netip.Addr) bool
	// Pinged remembers which hosts answer pings. With nil, only this Prober remembers them.
	Pinged *pinged.Memory
	// Attempted is told of each probe that has an outcome. It must not block.
	Attempted func(Attempt)
	// Names returns the names that a failure may show, even if they are arguments of its command. It may be nil.
	Names func() []string
}

// Certificate names the PEM files of a client certificate. Probes use a renewed file within a
// minute.
type Certificate struct{ Certificate, Key string }

// Runner runs the commands of exec checks.
type Runner interface {
	// Run runs the named command from the administrator's configuration, and kills it when
	// ctx is done. It returns the percentage of its weight that the server gets, 0 to 100. An error
	// is a failure of the server, unless it matches ErrNoResult.
	Run(ctx context.Context, name string, args []string, server netip.AddrPort) (share uint8, err error)
}

// A Weigher is a Runner that can also run the checks with ipvs.ExecCheck.AbsoluteWeight.
type Weigher interface {
	// Weigh is like Run, and also returns the weight that the command has reported, or 0.
	Weigh(ctx context.Context, name string, args []string, server netip.AddrPort) (share uint8, weight int32, err error)
}

// Prober probes real servers while Run is running. Its methods are safe for concurrent use.
type Prober struct {
	hangUps  chan struct{} // an element for each connection that has outlived its probe
	refusals refusals
	backlog  *backlog

	config   Config
	named    atomic.Pointer[Named] // replaces those fields of config
	log      *slog.Logger
	setting  sync.Mutex
	given    Work                 // the newest argument of Set
	work     atomic.Pointer[Work] // not yet seen by Run
	requests requests
	wake     notify.Ping
	queries  chan func(*loop)
	results  *results
	status   atomic.Pointer[Status]
}

// New returns a prober without targets.
func New(c Config) *Prober {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Pinged == nil {
		c.Pinged = &pinged.Memory{}
	}
	p := &Prober{hangUps: make(chan struct{}, hangUpLimit()), config: c, log: c.Logger, wake: notify.NewPing(), results: newResults()}
	p.queries = make(chan func(*loop))
	p.backlog = newBacklog(p.wake)
	p.SetNamed(Named{CAs: c.CAs, Certificates: c.Certificates, Sources: c.Sources})
	return p
}

// Named holds the fields of Config that can change while a Prober runs.
type Named struct {
	CAs          map[string]string
	Certificates map[string]Certificate
	Sources      map[string][]netip.Addr
}

// SetNamed makes the next probes use n, and read its files again. All targets keep their results. The caller must not
// modify n afterwards.
func (p *Prober) SetNamed(n Named) { p.named.Store(&n) }

// Work says what a Prober probes, and how often. The prober keeps it; callers never modify it.
type Work struct {
	Checks  ipvs.Checks
	Targets []Target // without duplicates; targets whose check is not defined are ignored
	// Pace multiplies the intervals of all checks, except for failing targets. 0 and 1 are the full
	// pace. Above 1, exec checks do not run and lose their results.
	Pace int
	// After Again changes, the next probe of each target that confirms its result reports it
	// again, even if it is the same: the caller may need fresh results.
	Again int
	// Undamped targets need only Rise successes, however often they have failed. That suits checks of a role.
	Undamped map[Target]bool
	// Evidence makes results carry Evidence, and so change more often. Without it, Request.Since has no effect.
	Evidence bool
}

// is reports whether w and o are the same object, without comparing their targets.
func (w Work) is(o Work) bool {
	return w.Pace == o.Pace && w.Again == o.Again && w.Evidence == o.Evidence &&
		w.Checks.Equal(o.Checks) && maps.Equal(w.Undamped, o.Undamped) &&
		len(w.Targets) == len(o.Targets) && (len(w.Targets) == 0 || &w.Targets[0] == &o.Targets[0])
}

// Set replaces the work. It never blocks, and the newest work wins. A target that was there before
// keeps its result. When its check has changed in more than timing, its outcomes are counted from zero.
// Another call with the same slice of targets costs nothing.
func (p *Prober) Set(w Work) {
	p.setting.Lock()
	defer p.setting.Unlock()
	if w.is(p.given) {
		return
	}
	p.given = w
	p.work.Store(&w)
	p.wake.Send()
}

// Changed returns a channel that is closed when a result changes in more than its reason. Call Changed
// before Results, so that no change is missed.
func (p *Prober) Changed() <-chan struct{} { return p.results.changed.Next() }

// Results returns the newest results of all targets that have changed since an earlier call, the
// latest change last. since is 0 or the number that the earlier call returned. Targets without
// a decision have no result, nor do those that Set has removed.
func (p *Prober) Results(since uint64) (changed []Result, last uint64) { return p.results.since(since) }

// Status says how well a Prober is keeping up.
type Status struct {
	Targets int
	Probes  uint64    // completed since Run began
	Waiting int       // probes that are due but waiting, because too many of their kind are running
	Stretch float64   // all intervals are multiplied by it, because this host is overloaded; normally 1
	Missing []Missing // why probes have no result, the most frequent reason first
}

// Status returns the current status.
func (p *Prober) Status() Status {
	status := Status{Stretch: 1}
	if s := p.status.Load(); s != nil {
		status = *s
	}
	status.Missing = p.results.allMissing()
	return status
}

// Run probes until ctx is done, then returns nil. It returns after the last probe has ended. It
// works in the network namespace of the process and may be called once.
func (p *Prober) Run(ctx context.Context) error {
	l, err := newLoop(p)
	if err != nil {
		return fmt.Errorf("start the health checks: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer l.close()
	defer cancel()
	l.run(ctx)
	return nil
}
