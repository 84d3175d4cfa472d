package handshakes

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/tap"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// measure gives each port its samples, and reports whether there were any. The caller has the lock.
func (w *Watcher) measure(now time.Time) (sampled bool) {
	w.program()

	samples := map[netip.AddrPort][]rule.Sample{}
	w.rest.waiting = map[netip.AddrPort]tally{}
	if w.tap.Listens() {
		w.tap.Collect(now, func(s tap.Sample) {
			sampled = true
			if p := w.portOf(s, now); p != nil {
				w.rest.count(s, p, now)
				p.note(s)
				if !s.Pending {
					samples[s.To] = append(samples[s.To], s.Sample)
				}
			}
		})
	}
	w.program()

	for at, p := range w.ports {
		if len(samples[at]) == 0 && !p.verdict.State.IsTrouble() && !w.doubted[at] {
			continue
		}
		o := rule.Observation{Now: now, Samples: samples[at], Watched: w.watched, Blind: w.rest.blind(now)}
		if w.carried[p.group] {
			o.Totals = w.tap.Totals(at)
		}
		w.step(at, p, o)
	}

	if w.tap.Listens() {
		w.rest.decide(w.tap, w.ports, now)
		w.watchAnswers(now)
	}
	return sampled
}

// portOf returns the port that a sample counts for, or nil. A port is learnt from its first client, or from
// the first attempt if a service names it.
func (w *Watcher) portOf(s tap.Sample, now time.Time) *port {
	group, watched := w.layout.addresses[s.To.Addr()]
	if !watched || !w.carried[group] {
		return nil
	}

	p := w.ports[s.To]
	served := s.Outcome != rule.Lost && s.Outcome != rule.Probed
	if p == nil && (served && !w.isHostsOwn(s.To) || names(w.layout.serviceFor(s.To), s.To)) {
		p = w.add(s.To)
	}
	if p != nil && served {
		p.used = now
	}
	return p
}

// isHostsOwn reports whether a port is that of the host's administrators or of the cluster. Their firewalls ban addresses
// that were served a moment ago, and they are not what the VIP is for.
func (w *Watcher) isHostsOwn(at netip.AddrPort) bool {
	const ssh = 22
	cfg := w.cfg.Settings.Get()
	own := []uint16{ssh, uint16(cfg.Cluster.Port), uint16(cfg.Cluster.GossipPort), cfg.API.Listen.Port(), cfg.API.Metrics.Port()}
	return slices.Contains(own, at.Port()) && w.layout.table.ServiceFor(ipvs.TCP, at) == nil
}

// step judges one port, and has its news passed on.
func (w *Watcher) step(at netip.AddrPort, p *port, o rule.Observation) {
	p.Lasting = p.Lasting || names(p.service, at)
	o.Direct = slices.ContainsFunc(w.layout.servicesFor(at), func(s *ipvs.Service) bool {
		return slices.ContainsFunc(s.Destinations, func(d ipvs.Destination) bool { return d.Forward != ipvs.Masq })
	})
	p.Step(o)

	p.verdict = p.Verdict(o.Now)
	p.predates = p.predates && p.verdict.State.IsTrouble()
	if w.carried[p.group] {
		w.noteNews(at, p, o.Now)
	}
}

// program tells the tap of the addresses, ports and clients that have changed.
func (w *Watcher) program() {
	// Removals come first, because they make room.
	for at := range w.unprogrammed {
		_, isAddress := w.layout.addresses[at.Addr()]
		if w.ports[at] == nil && (at.Port() != 0 || !isAddress) {
			w.tap.Unwatch(at)
			delete(w.unprogrammed, at)
		}
	}

	for at := range w.unprogrammed {
		if err := w.tap.Watch(at); err != nil {
			w.cfg.Logger.Warn("the clients of a port are not measured", "error", err)
		}
		if p := w.ports[at]; p != nil {
			w.tap.Know(p.Clients())
		}
	}
	clear(w.unprogrammed)
}
