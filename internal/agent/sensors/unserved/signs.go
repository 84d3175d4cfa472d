package unserved

import (
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/serverprobe"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// enough is the number of connections that must have failed before a server is reported.
const enough = 3

// A change has the counters of a server at two successive scans.
type change struct {
	before, now ipvs.DestinationTraffic
	began       time.Time // of the earlier scan
	// clients is that of the server's service.
	clients handshakes.Service
}

func entries(t ipvs.DestinationTraffic) int64 {
	return int64(t.ActiveConnections) + int64(t.InactiveConnections)
}

// opened returns the number of new connections, or 0 if the counters were reset. The totals stand still with the sysctl
// run_estimation=0, so the clients that a failing service has lost stand in for them.
func (c change) opened() int64 {
	if c.frozen() {
		return int64(len(c.clients.Lost))
	}
	return max(int64(c.now.Connections-c.before.Connections), 0)
}

func (c change) frozen() bool {
	return c.clients.Fails && c.now.Connections == c.before.Connections && entries(c.now) > 0
}

// lost returns the failed connections of a service that fails. Those of any other may be a banned client's.
func (c change) lost() []netip.AddrPort {
	if !c.clients.Fails {
		return nil
	}
	return c.clients.Lost
}

// serves reports whether the measurement has seen a service work, and does not say that it fails.
func serves(measured handshakes.Service) bool { return !measured.Completed.IsZero() && !measured.Fails }

// replied reports whether a packet of the server has passed the director, as those of masq must.
func (c change) replied() bool { return c.frozen() || c.now.OutPackets != c.before.OutPackets }

// onlySYNs reports whether most new connections consist of their first packet. UDP often does.
func (c change) onlySYNs(service ipvs.ServiceKey) bool {
	return !service.Has(ipvs.UDP) && !c.frozen() && 2*int64(c.now.InPackets-c.before.InPackets) < 3*c.opened()
}

// suspicious reports whether the counters look as if the new connections failed. A half-open connection counts as
// active for a minute, and a finished one as inactive for two. When a server breaks, the first kind therefore grows
// while the second runs out. Under steady load, both stay level.
func (c change) suspicious(service ipvs.ServiceKey, forward ipvs.Forward) bool {
	active, inactive := int64(c.now.ActiveConnections), int64(c.now.InactiveConnections)
	shift := active - int64(c.before.ActiveConnections) - (inactive - int64(c.before.InactiveConnections))
	switch {
	case c.opened() == 0:
		return false
	case c.onlySYNs(service), len(c.lost()) > 0:
		return true
	case forward == ipvs.Masq:
		return !c.replied()
	}
	return active > 0 && (2*shift >= c.opened() || 2*inactive < c.opened())
}

// A suspect is a server whose counters have been suspicious.
type suspect struct {
	probe    serverprobe.Probe
	change   change    // at the newest scan
	examined time.Time // zero: never

	// These describe the examinations that it has failed in a row.
	failures int
	lost     int64 // connections
	since    time.Time
	finding  serverprobe.Finding
	sample   *sample
}

// reported reports whether all signs agree. The probe alone would blame a working server whose firewall admits only
// clients, and the connections alone any server under a SYN flood.
func (s *suspect) reported() bool { return s.failures >= 2 && s.lost >= enough }

// nextProbe returns the probe for the next examination. In a list, a closed port explains only its own connections, so
// the probe follows those that have failed.
func (s *suspect) nextProbe() serverprobe.Probe {
	p := s.probe
	if s.sample != nil {
		p.Port = s.sample.failedPort
	}
	return p
}

// acquit records that nothing speaks against the server.
func (s *suspect) acquit() { *s = suspect{probe: s.probe, change: s.change, examined: s.examined} }

// judge records a probe that has failed, and the server's connections after it.
func (s *suspect) judge(found serverprobe.Finding, now *sample) {
	failing := now.halfOpen > now.reset || s.change.onlySYNs(s.probe.Service.Key)
	// A server with lasting connections may see no new client for hours, but a few hosts that its firewall turns away.
	inUse := !s.reported() && now.established > now.halfOpen+now.reset
	// The SYN-ACKs of a masq server pass this director. If each SYN gets one, its clients have ignored them.
	replies := int64(s.change.now.OutPackets - s.change.before.OutPackets)
	answersAll := s.probe.Forward == ipvs.Masq && replies >= max(s.change.opened(), 1) && !s.probe.Service.SNAT.IsPool()
	ignored := answersAll && now.halfOpen > now.reset && len(s.change.lost()) == 0
	if !failing || inUse || ignored || s.failures > 0 && now.answeredSince(s.sample) {
		s.acquit()
		return
	}
	if s.failures == 0 {
		s.since = s.change.began
	} else {
		now.remember(s.sample)
	}
	// The counters include UDP flows, which may all be answered. Fewer clients must not end a report, though.
	mayCountFlows := s.probe.Service.Key.Has(ipvs.UDP) && !s.reported()
	s.failures++
	s.lost += s.change.opened()
	if mayCountFlows {
		s.lost = min(s.lost, int64(now.halfOpen+now.reset))
	}
	s.finding = found
	s.sample = now
}
