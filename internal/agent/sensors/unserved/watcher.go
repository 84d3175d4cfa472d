// Package unserved finds the services whose clients get nothing although no health check fails: a server is not
// prepared for its forwarding method or does not answer, or all servers are full. It follows the scans of the converge
// loop, and sends and reads nothing until their counters are suspicious, or the clients of a port fail. The result changes no weight and moves no VIP.
//
// A report takes about half a minute. It takes longer if the server gets few new clients or has many older connections,
// with a longer reconcile.interval, or if more than maxProbes servers are broken. There is none if the connection table
// cannot be read within readTime.
//
// signs.go and full.go say when a server is blamed, and package serverprobe tries it.
package unserved

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/serverprobe"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	maxProbes  = 8           // after one scan; the other servers wait their turn
	probePause = time.Second // between their starts
	poolTime   = 5 * time.Second
	maxFailing = 256 // servers with a sample

	rest   = 30 * time.Second // of a server that has passed an examination
	memory = 5 * time.Minute  // for failed examinations that were not enough for a report

	// The kernel sums up its totals every 2 s, so a scan that follows another sooner may show no new connections.
	minScanGap = 2500 * time.Millisecond

	readTime = 5 * time.Second // for the connection table
	readRest = 10              // after a read, as a multiple of its duration
	// A flood of SYNs can keep a server reported while it makes the table large. A read that would only confirm reports
	// therefore rests longer.
	confirmRest    = 250
	maxConfirmRest = time.Minute
)

// Scans is the part of *reconcile.Loop that a Watcher uses.
type Scans interface {
	Status() reconcile.Status
	Changed() <-chan struct{}
}

// Config holds what a Watcher needs.
type Config struct {
	Scans Scans
	// Table returns the table that this director's kernel follows.
	Table func() ipvs.Effective
	// Carries reports whether the clients of a service come to this director.
	Carries func(ipvs.Table, ipvs.ServiceKey) bool
	// IsDirector reports whether a server is a director, which no probe can judge.
	IsDirector func(netip.Addr) bool
	// Connections is conns.Table.Peek.
	Connections Reader
	// Measured is handshakes.Watcher.Services. It may be nil.
	Measured func() map[ipvs.ServiceKey]handshakes.Service
	Logger   *slog.Logger
}

// A place is a server in a service.
type place struct {
	service ipvs.ServiceKey
	server  netip.AddrPort
}

func placeOf(p serverprobe.Probe) place { return place{p.Service.Key, p.Addr} }

// A Watcher watches the services that this director carries.
type Watcher struct {
	cfg   Config
	probe func(context.Context, *suspect) serverprobe.Finding
	found atomic.Pointer[[]troubled]
	// working has the result of Working.
	working atomic.Pointer[[]ipvs.ServiceKey]

	// The rest belongs to Run.
	knowledge
	nextRead         time.Time
	nextConfirmation time.Time
	warned           time.Time
}

// knowledge is what a Watcher keeps from one scan to the next. It outlasts neither a move nor a restart, so a fault then
// disappears until clients have failed again.
type knowledge struct {
	scanned  time.Time
	traffic  ipvs.Traffic
	suspects map[place]*suspect
	fills    map[place]fill
	// doubted has the suspects that have not passed their last probe, while no new client was seen to get through.
	doubted map[place]bool
}

// New returns a Watcher.
func New(c Config) *Watcher { return &Watcher{cfg: c, probe: probe} }

func (w *Watcher) measured() map[ipvs.ServiceKey]handshakes.Service {
	if w.cfg.Measured == nil {
		return nil
	}
	return w.cfg.Measured()
}

// Working returns the services in which a server has lately taken new connections from this director, either without a
// sign of trouble, or before it passed an examination. The caller must not modify the result.
func (w *Watcher) Working() []ipvs.ServiceKey {
	if list := w.working.Load(); list != nil {
		return *list
	}
	return nil
}

// Run watches until ctx ends, and returns nil.
func (w *Watcher) Run(ctx context.Context) error {
	for {
		changed := w.cfg.Scans.Changed()
		if s := w.cfg.Scans.Status(); !s.LastFull.Equal(w.scanned) {
			w.look(ctx, s.Traffic, s.LastFull)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// look judges the counters of a scan.
func (w *Watcher) look(ctx context.Context, traffic ipvs.Traffic, at time.Time) {
	if at.Sub(w.scanned) < minScanGap {
		return
	}
	due := w.compare(traffic, at)
	w.publish() // the probes take seconds
	if len(due) > 0 && time.Now().After(w.nextRead) {
		w.examine(ctx, due)
		w.publish()
		w.addWorking(due)
	}
}

// addWorking adds the services of the suspects that have passed to Working. Clients with lasting connections look
// suspicious, and may open no more.
func (w *Watcher) addWorking(examined []*suspect) {
	working := slices.Clone(w.Working())
	for _, s := range examined {
		if p := s.place(); w.works(p, s.probe.Destination, s.change) && !slices.Contains(working, p.service) {
			working = append(working, p.service)
		}
	}
	w.working.Store(&working)
}

// compare brings the fills and suspects up to date, and returns the suspects to examine. It forgets the servers that get
// no new connections from this director.
func (w *Watcher) compare(traffic ipvs.Traffic, at time.Time) []*suspect {
	last := w.knowledge
	w.knowledge = knowledge{scanned: at, traffic: traffic, suspects: map[place]*suspect{}, fills: map[place]fill{}, doubted: map[place]bool{}}
	effective, measured := sync.OnceValue(w.cfg.Table), sync.OnceValue(w.measured)
	var working []ipvs.ServiceKey
	for key, now := range traffic {
		earlier, known := last.traffic[key]
		idle := now.Entries == 0 && now.Connections == earlier.Connections
		if !known || key.IsInternal() || idle && len(last.suspects) == 0 {
			continue
		}
		table := effective().Table()
		s := table.Service(table.WrittenKey(key))
		if s == nil || !w.cfg.Carries(table, s.Key) {
			continue
		}
		verdict, works := effective().Verdicts().Of(s.Key), false
		for _, d := range s.Destinations {
			p, c := place{s.Key, d.Addr}, change{began: last.scanned, clients: measured()[s.Key]}
			c.before, _ = earlier.Destination(d.Addr)
			c.now, _ = now.Destination(d.Addr)
			if d.Weight > 0 && d.Upper > 0 {
				w.fills[p] = last.fills[p].next(d, c)
			}
			if passes(d, verdict) && s.Key.Has(ipvs.TCP) {
				probe := serverprobe.Probe{Service: s, Destination: d, UsesSNAT: table.UsesSNAT()}
				if one := w.follow(last.suspects[p], probe, c); one != nil {
					w.suspects[p] = one
					w.doubted[p] = last.doubted[p]
				}
			}
			works = works || passes(d, verdict) && w.works(p, d, c)
		}
		if works {
			working = append(working, s.Key)
		}
	}
	w.working.Store(&working)
	return w.due()
}

// works reports whether the server d has had new clients, and nothing suggests that it is broken or full.
func (k knowledge) works(p place, d ipvs.Destination, c change) bool {
	if k.fills[p].counts(d) {
		return false
	}
	if s := k.suspects[p]; s != nil {
		return s.resting() && !k.doubted[p]
	}
	return c.opened() > 0
}

// passes reports whether a server gets new connections, and no check fails. Otherwise the checks have a fault for it.
func passes(d ipvs.Destination, v ipvs.Verdict) bool { return d.Weight > 0 && v.Share(d.Addr) > 0 }

// follow returns the suspect s, which may be nil, after a further scan. The result is nil if nothing must be remembered.
func (w *Watcher) follow(s *suspect, probe serverprobe.Probe, c change) *suspect {
	switch {
	case s != nil && s.probe.Forward == probe.Forward && s.matters():
		s.probe, s.change = probe, c
		return s
	case !c.suspicious(probe.Service.Key, probe.Forward) || probe.Obstacle().Code != "":
		return nil
	case w.cfg.IsDirector(probe.Addr.Addr()):
		return nil
	case s != nil: // the servers that have waited longest go first
		return &suspect{probe: probe, change: c, examined: s.examined}
	}
	return &suspect{probe: probe, change: c}
}

// matters reports whether the last examination still has an effect.
func (s *suspect) matters() bool {
	return s.reported() || s.resting() || s.failures > 0 && time.Since(s.examined) < memory
}

func (s *suspect) resting() bool { return s.failures == 0 && time.Since(s.examined) < rest }

// due returns the suspects to examine now. Those that may need only one more examination go first. A reported server
// needs no traffic, because its repair must be noticed.
func (w *Watcher) due() []*suspect {
	var pending, others []*suspect
	failing := 0
	for _, s := range w.suspects {
		failing += min(s.failures, 1)
	}
	for _, s := range w.suspects {
		switch {
		case s.reported():
			others = append(others, s)
		case s.change.opened() == 0 || s.resting():
		case s.failures > 0:
			pending = append(pending, s)
		case failing < maxFailing:
			others = append(others, s)
		}
	}
	byWait := func(a, b *suspect) int { return a.examined.Compare(b.examined) }
	slices.SortFunc(pending, byWait)
	slices.SortFunc(others, byWait)
	all := slices.Concat(pending, others)
	return all[:min(len(all), maxProbes)]
}

// examine probes the suspects, and reads the connections of those that fail, or whose service loses known clients.
func (w *Watcher) examine(ctx context.Context, due []*suspect) {
	found := make([]serverprobe.Finding, len(due))
	var wg sync.WaitGroup
	for i, s := range due {
		wg.Go(func() {
			if notify.Sleep(ctx, time.Duration(i)*probePause) {
				found[i] = w.probe(ctx, s)
			}
		})
	}
	wg.Wait()
	if ctx.Err() != nil {
		return
	}
	samples := map[place]*sample{}
	standing := 0 // of the samples, those that would confirm a report
	for i, s := range due {
		s.examined = time.Now()
		w.doubted[s.place()] = false
		switch f := found[i]; {
		case passed(f) && (len(s.change.lost()) == 0 || s.change.opened() == 0):
			s.acquit()
		case passed(f):
			// A probe takes another way than the clients do.
			samples[s.place()] = &sample{lostClients: s.change.lost()}
			w.doubted[s.place()] = true
			if s.reported() && s.finding == s.probe.HalfOpen() {
				standing++
			}
		case f.Code == fault.Unchecked:
			w.warn("cannot try the real server "+s.probe.Addr.String(), f.Message)
			// Only its connections can then tell whether it works.
			samples[s.place()] = &sample{}
			w.doubted[s.place()] = true
		case s.change.opened() == 0:
			s.finding = f
		default:
			samples[s.place()] = &sample{}
			w.doubted[s.place()] = true
			if s.reported() && s.finding == f {
				standing++
			}
		}
	}

	onlyConfirms := len(samples) == standing
	if len(samples) == 0 || onlyConfirms && time.Now().Before(w.nextConfirmation) {
		return
	}
	if err := w.read(ctx, samples); err != nil {
		w.warn("a real server fails its probe, but its connections cannot be read; run ipvs-ha doctor", err.Error())
		return
	}
	for i, s := range due {
		if now := samples[s.place()]; now != nil {
			// Older connections spare a server the report, but do not show that it still works.
			answered := s.sample != nil && now.answeredSince(s.sample)
			w.doubted[s.place()] = now.halfOpen > now.reset && !answered
			switch f := found[i]; {
			case passed(f) && now.lost == 0:
				s.acquit()
			case passed(f):
				s.judge(s.probe.HalfOpen(), now)
			case f.Code != fault.Unchecked:
				s.judge(f, now)
			}
		}
	}
}

// passed reports whether a probe has found nothing against a server.
func passed(f serverprobe.Finding) bool { return f.Code == "" || f.Impossible }

func (s *suspect) place() place { return placeOf(s.probe) }

// probe tries a suspect. Where no probe can see the way back from a masq server, the count of its replies stands in.
// That count also stands still while the only client is one that the server has banned.
func probe(ctx context.Context, s *suspect) serverprobe.Finding {
	p, run := s.nextProbe(), serverprobe.Probe.RunGently
	p.Deadline = time.Now().Add(poolTime)
	masq := p.Forward == ipvs.Masq
	if masq && (s.failures > 0 || s.change.onlySYNs(p.Service.Key)) { // its port may be closed
		run = serverprobe.Probe.Run
	}
	found := run(p, ctx)
	unanswered := !s.change.replied() && (s.change.opened() > 0 || s.finding == p.NoWayBack())
	if found.Impossible && masq && p.Service.SNAT.IsZero() && unanswered && !serves(s.change.clients) {
		return p.NoWayBack()
	}
	return found
}

// read fills the samples.
func (w *Watcher) read(ctx context.Context, samples map[place]*sample) error {
	began := time.Now()
	defer func() {
		took := time.Since(began)
		w.nextRead = time.Now().Add(readRest * took)
		w.nextConfirmation = time.Now().Add(min(confirmRest*took, maxConfirmRest))
	}()

	return readSamples(ctx, w.cfg.Connections, samples)
}

// warn logs why a server cannot be judged, but not after each scan.
func (w *Watcher) warn(message, cause string) {
	if time.Since(w.warned) >= memory {
		w.warned = time.Now()
		w.cfg.Logger.Warn(message, "error", cause)
	}
}
