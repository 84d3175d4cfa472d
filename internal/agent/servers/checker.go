package servers

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/inherited"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/internal/health/pinged"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// standbyPace is how many times slower a standby probes than the active director. Its probes reveal an unreachable
// server before a failover.
const standbyPace = 10

// servingPace replaces standbyPace while there are groups, whose traffic a standby carries too. It is the fastest pace
// at which exec checks run only on the active director.
const servingPace = 2

// paceOf returns how many times slower than configured a director probes.
func paceOf(active bool, t ipvs.Table) int {
	switch {
	case active:
		return 1
	case len(t.Groups()) > 0:
		return servingPace
	}
	return standbyPace
}

// A Checker checks the real servers of the table from this director.
//
// The active director applies its verdicts to its own kernel at once. It also reports them to the
// cluster's log. The other directors apply the reported verdicts, and the next active director
// starts with them. The owner of a group that hears no active director uses its own; see deputy.go.
type Checker struct {
	name    string // of this node
	node    peers.Node
	replica *replica.Replica
	role    role.Reader
	log     *slog.Logger
	prober  *health.Prober
	events  *events.Log

	ruling    atomic.Pointer[Ruling]      // nil = not caught up; run writes it
	changed   notify.Change               // of ruling, blind, cutOff and short.reason
	compared  notify.Change               // secondOpinion has a new answer
	questions chan []health.Target        // size 1: for other directors; see secondOpinion
	queries   chan func(*judge.Judge)     // run calls them
	adopted   *ipvs.Verdicts              // at the start of the latest active role; nil = none; only run and its queries use it
	judgedAt  time.Time                   // the last change of the judge's verdicts; only run and its queries use it
	newest    atomic.Pointer[survey]      // for status; nil = none yet; observe writes it
	blind     atomic.Bool                 // other directors reach servers that this one cannot; secondOpinion writes it
	cutOff    atomic.Pointer[fault.Fault] // only this director cannot reach some servers; nil = unknown; secondOpinion writes it
	short     shortfall
	deputy    deputy

	pinged     *pinged.Memory
	pingedPath string        // empty without a data directory
	pruned     atomic.Uint64 // the revision to which keepPinged has adapted pinged

	takeovers     atomic.Pointer[[]ipvs.ServiceKey] // never nil; run writes it
	tookOver      notify.Change                     // of takeovers
	takeoversPath string                            // empty without a data directory
}

// Config holds what a Checker needs.
type Config struct {
	Name    string // of this node
	DataDir string
	Node    peers.Node
	Replica *replica.Replica
	Role    role.Reader
	Events  *events.Log
	Probes  health.Config
	Logger  *slog.Logger
}

// NewChecker returns a Checker.
func NewChecker(c Config) *Checker {
	c.Probes.Logger, c.Probes.Pinged = c.Logger, &pinged.Memory{}
	checker := &Checker{
		name: c.Name, node: c.Node, replica: c.Replica, role: c.Role, log: c.Logger, prober: health.New(c.Probes), events: c.Events,
		questions: make(chan []health.Target, 1), queries: make(chan func(*judge.Judge)), pinged: c.Probes.Pinged,
	}
	if c.DataDir != "" {
		checker.pingedPath = filepath.Join(c.DataDir, pingedFile)
		checker.takeoversPath = filepath.Join(c.DataDir, takeoversFile)
	}
	checker.takeovers.Store(new(checker.loadTakeovers()))
	return checker
}

// Start starts the goroutines of c in group. The probes end with ctx. The verdicts follow the role until host ends.
func (c *Checker) Start(ctx, host context.Context, group *errgroup.Group) {
	stored := c.loadPinged()
	takeovers := *c.takeovers.Load()
	group.Go(func() error { return c.keepTakeovers(ctx, takeovers) })
	group.Go(func() error { return c.keepPinged(ctx, stored) })
	group.Go(func() error { return c.prober.Run(ctx) })
	group.Go(func() error { return c.run(host) })
	group.Go(func() error { return c.report(ctx) })
	group.Go(func() error { return c.secondOpinion(ctx) })
	group.Go(func() error { return c.observe(ctx) })
	group.Go(func() error { return c.watchShortfall(ctx) })
}

// SetNamed replaces the files and addresses that checks refer to by name.
func (c *Checker) SetNamed(n health.Named) { c.prober.SetNamed(n) }

// Verdicts returns this director's own verdicts, or nil if it follows those in the log. The pointer changes only with them.
func (c *Checker) Verdicts() *ipvs.Verdicts {
	if r := c.ruling.Load(); r != nil {
		return r.own
	}
	return nil
}

// Ruling returns nil until this director has caught up.
func (c *Checker) Ruling() *Ruling { return c.ruling.Load() }

// CutOff returns a fault if only this director cannot reach some servers, otherwise nil.
func (c *Checker) CutOff() *fault.Fault { return c.cutOff.Load() }

// Changed returns a channel that is closed when Ruling, CutOff or StandsAside may have changed.
func (c *Checker) Changed() <-chan struct{} { return c.changed.Next() }

// Faults returns the faults of the real servers and their checks, unless they were found in the other role.
func (c *Checker) Faults(active bool) []fault.Fault {
	if s := c.newest.Load(); s != nil && (s.active && !s.deputy) == active {
		return s.faults
	}
	return nil
}

// Effective returns the table with the verdicts that this director follows: its own if it has any, otherwise
// those in the log. It lacks the servers whose deadline this director has ended by itself.
func (c *Checker) Effective(state fsm.State) ipvs.Effective {
	e, r := state.Effective(), c.ruling.Load()
	if r != nil && r.own != nil {
		e = e.WithVerdicts(e.Verdicts().Difference(*r.own)...)
	}
	if r != nil && len(r.ended) > 0 {
		e = e.WithEnded(r.ended...)
	}
	return e
}

// run judges the results of the probes until ctx ends. It is the only goroutine that uses the judge.
func (c *Checker) run(ctx context.Context) error {
	var j judge.Judge
	var last uint64 // number of the newest result that j has
	var judged, asked bool
	var work health.Work
	var fresh newcomers
	unresumed := *c.takeovers.Load()
	due := time.NewTimer(0)
	defer due.Stop()
	for {
		changed, role, results := c.replica.Changed(), c.role.Changed(), c.prober.Changed()
		var again <-chan time.Time
		if r := c.role.Get(); r.CaughtUp {
			now, state := time.Now(), c.replica.State()
			before := j.Verdicts()
			j.SetTable(state.Effective().Merged(), state.Effective().Drains(), now)
			j.Resume(unresumed)
			unresumed = nil
			var news []health.Result
			news, last = c.prober.Results(last)
			j.Update(news, now)
			owned := state.Slots().InUse().Groups() != 0
			serves := r.Serves || ownsGroup(c.role)
			if c.deputy.update(c.unheard(r, owned), serves, now) {
				again = time.After(deputyPoll)
			}
			// Any director may own a group, or be the next to, so each must find out whether it is cut off.
			judges, asks := r.Active || c.deputy.judges.Load(), r.Active || owned
			if judges && !judged || asks && !asked { // after Update: a standby's results are too old to replace those in the log
				former := state.Effective().Verdicts()
				j.Adopt(former, now)
				c.adopted = &former
				work.Again++
			}
			judged, asked = judges, asks
			j.Compare(judges, now)
			work.Checks, work.Targets, work.Pace = state.Table().Checks(), j.Targets(), paceOf(judges, state.Table())
			work.Undamped = j.Undamped()
			work.Evidence = judges
			c.prober.Set(work)
			j.Advance(now)
			if !j.Verdicts().Same(before) {
				c.judgedAt = now
			}
			c.prober.Request(j.Requests())
			c.noteTakeovers(j.Takeovers())
			var ended []ipvs.Countdown
			if r.Active || serves {
				ended = c.replica.Overdue()
			}
			if judges {
				fresh = newcomers{}
				c.publish(state, new(j.Verdicts()), nil, ended)
			} else {
				c.publish(state, nil, fresh.update(state, &j, now), ended)
			}
			if question := j.Question(now); asks && question != nil {
				select {
				case c.questions <- question:
				default: // the last one has not been answered yet
				}
			}
			if next := fresh.before(j.Next()); !next.IsZero() {
				due.Reset(time.Until(next))
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case query := <-c.queries:
			query(&j)
		case <-changed:
		case <-role:
		case <-results:
		case <-due.C:
		case <-again:
		}
	}
}

// Inherit tells the judge which servers the kernels use in services that the table is about to take over.
func (c *Checker) Inherit(ctx context.Context, services []inherited.Service) (struct{}, error) {
	return struct{}{}, c.ask(ctx, func(j *judge.Judge) {
		now := time.Now()
		for _, s := range services {
			j.Inherit(s.Key, s.Servers, now)
		}
	})
}

// ask calls query with the judge, in the goroutine that owns it.
func (c *Checker) ask(ctx context.Context, query func(*judge.Judge)) error {
	done := make(chan struct{})
	select {
	case c.queries <- func(j *judge.Judge) { defer close(done); query(j) }:
		<-done
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
