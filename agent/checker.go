package agent

import (
	"context"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/health"
	"github.com/ipvs-ha/ipvs-ha/health/command"
	"github.com/ipvs-ha/ipvs-ha/health/judge"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// standbyPace is how many times slower a standby probes than the active director. Its probes reveal an unreachable
// server before a failover.
const standbyPace = 10

// A checker checks the real servers of the table from this director.
//
// The active director applies its verdicts to its own kernel at once. It also reports them to the
// cluster's log. The other directors apply the reported verdicts, and the next active director
// starts with them.
type checker struct {
	replica *replica
	role    *currentRole
	log     *slog.Logger
	prober  *health.Prober
	events  *events

	verdicts  atomic.Pointer[ipvs.Verdicts] // of the active director; nil = this node is not active; run writes it
	changed   notify.Change                 // of verdicts
	questions chan []health.Target          // size 1: for other directors; see secondOpinion
	queries   chan func(*judge.Judge)       // run calls them
	adopted   *ipvs.Verdicts                // at the start of the latest active role; nil = none; only run and its queries use it
	newest    atomic.Pointer[survey]        // for status; nil = none yet; observe writes it
	blind     atomic.Bool                   // other directors reach servers that this one cannot; secondOpinion writes it
	cutOff    atomic.Pointer[fault.Fault]   // only this director cannot reach some servers; nil = unknown; secondOpinion writes it
}

// proberConfig returns the health check settings in cfg.
func proberConfig(cfg configs.Config, r *replica) health.Config {
	certificates := make(map[string]health.Certificate, len(cfg.Checks.Certificates))
	for name, c := range cfg.Checks.Certificates {
		certificates[name] = health.Certificate(c)
	}
	return health.Config{
		Seed: r.node.ID(), Networks: cfg.VIP.Networks, CAs: cfg.Checks.CA, Certificates: certificates,
		Commands: command.NewClient(cfg.Checks.Socket, health.ErrNoResult),
		ServiceMark: func(service ipvs.ServiceKey, server netip.AddrPort) uint32 {
			return r.machine.State().Effective().ProbeMark(service, server)
		},
	}
}

func newChecker(r *replica, role *currentRole, e *events, config health.Config) *checker {
	log := r.log.With("part", "health")
	config.Logger = log
	return &checker{
		replica: r, role: role, log: log, prober: health.New(config), events: e,
		questions: make(chan []health.Target, 1), queries: make(chan func(*judge.Judge)),
	}
}

// run judges the results of the probes until ctx ends. It is the only goroutine that uses the judge.
func (c *checker) run(ctx context.Context) error {
	var j judge.Judge
	var last uint64 // number of the newest result that j has
	var active bool
	var work health.Work
	due := time.NewTimer(0)
	defer due.Stop()
	for {
		changed, role, results := c.replica.changed.Next(), c.role.changed.Next(), c.prober.Changed()
		if r := c.role.get(); r.caughtUp {
			now, state := time.Now(), c.replica.machine.State()
			j.SetTable(state.Table(), state.Effective().Drains(), now)
			var news []health.Result
			news, last = c.prober.Results(last)
			j.Update(news, now)
			if r.active && !active { // after Update: a standby's results are too old to replace those in the log
				former := state.Effective().Verdicts()
				j.Adopt(former, now)
				c.adopted = &former
				work.Again++
			}
			active = r.active
			work.Checks, work.Targets, work.Pace = state.Table().Checks(), j.Targets(), standbyPace
			if active {
				work.Pace = 1
			}
			c.prober.Set(work)
			j.Advance(now)
			c.publish(active, j.Verdicts())
			if question := j.Question(now); active && question != nil {
				select {
				case c.questions <- question:
				default: // the last one has not been answered yet
				}
			}
			if next := j.Next(); !next.IsZero() {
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
		}
	}
}

// publish sets the verdicts that this director's own kernel follows. A director that is not active
// follows the log instead.
func (c *checker) publish(active bool, v ipvs.Verdicts) {
	before := c.verdicts.Load()
	switch {
	case !active && before == nil, active && before != nil && before.Same(v):
		return
	case active:
		c.verdicts.Store(&v)
	default:
		c.verdicts.Store(nil)
	}
	c.changed.Tell()
}

// Intervals between verdict reports. Servers often fail together, so a report waits a moment for more. Reports
// never delay an operator's write for long.
const (
	reportDelay    = 10 * time.Millisecond
	reportInterval = time.Second
)

// reported returns the verdicts that the cluster's log must contain, or nil if this node is not active. The log is
// for successors. Verdicts from a director that is cut off would deprive them of healthy servers, and they know
// from their own probes which servers are dead.
func (c *checker) reported() *ipvs.Verdicts {
	own := c.verdicts.Load()
	if own != nil && c.blind.Load() {
		return &ipvs.Verdicts{}
	}
	return own
}

// report writes the verdicts of the active director to the cluster's log until ctx ends, whenever they differ from
// those in the log.
func (c *checker) report(ctx context.Context) error {
	for {
		changed, verdicts := c.replica.changed.Next(), c.changed.Next()
		own, known := c.reported(), c.replica.machine.State().Effective().Verdicts()
		if own != nil && len(known.Difference(*own)) > 0 {
			if !pause(ctx, reportDelay) {
				return nil
			}
			if err := c.propose(ctx); err != nil {
				c.log.Debug("health check verdicts are not in the cluster's log yet", "error", err)
			}
			if !pause(ctx, reportInterval) {
				return nil
			}
			continue
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-verdicts:
		}
	}
}

// propose writes the next reports.
func (c *checker) propose(ctx context.Context) error {
	r, own := c.role.get(), c.reported()
	if own == nil || !r.active { // a deposed leader knows the term of its successor before run withdraws the verdicts
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for _, report := range nextReports(r.term, c.replica.machine.State().Effective().Verdicts(), *own) {
		entry, err := fsm.Command{ID: "verdicts", Request: report}.Encode()
		if err != nil {
			return err
		}
		index, _, err := c.replica.proposeEntry(ctx, entry)
		if err == nil {
			err = c.replica.machine.Wait(ctx, index)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// nextReports returns the first of the reports that turn the verdicts in known into those in own. If a report has
// room for only part of a service, the reports with the remaining parts follow: the next call would otherwise begin
// with the same part.
func nextReports(term uint64, known, own ipvs.Verdicts) []fsm.Report {
	reports := fsm.Reports(term, known.Difference(own))
	n := min(len(reports), 1)
	for n < len(reports) && reports[n].Continues && len(reports[n-1].Services) == 1 {
		n++
	}
	return reports[:n]
}

// pause waits for d. It returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}

// ask calls query with the judge, in the goroutine that owns it.
func (c *checker) ask(ctx context.Context, query func(*judge.Judge)) error {
	done := make(chan struct{})
	select {
	case c.queries <- func(j *judge.Judge) { defer close(done); query(j) }:
		<-done
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
