package natsync

import (
	"math"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
)

const (
	// sourceRate is the number of TCP connections a second that each address of a pool gives each server. Closed ones then
	// keep usablePorts.
	sourceRate = 750
	// usablePorts is the part of an address's ports in which the kernel readily finds a free one.
	usablePorts    = conntrack.SourcePorts * 3 / 4
	usableUDPPorts = conntrack.UDPSourcePorts * 3 / 4
	// loneRate is sourceRate without a pool, where a closed connection keeps its port for two minutes.
	loneRate = usablePorts / 120
	// rateTime is the least time over which a rate is measured.
	rateTime = 5 * time.Second
	// maxTargets limits the targets that have a rate. A port list has one for each port that clients try.
	maxTargets = 1 << 16
)

// A target is a port of a server.
type target struct {
	protocol uint8
	server   netip.AddrPort
}

// ports returns the number of ports that each source address has for t.
func (t target) ports() int {
	if t.protocol == unix.IPPROTO_UDP {
		return conntrack.UDPSourcePorts
	}
	return conntrack.SourcePorts
}

// A meter measures the new connections of this kernel. The ports in use would not do: they cannot exceed their limit.
type meter struct {
	mu     sync.Mutex
	since  time.Duration
	opened map[target]float64
	last   map[target]float64 // immutable
}

func (m *meter) count(t target) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.opened != nil && (len(m.opened) < maxTargets || m.opened[t] > 0) {
		m.opened[t]++
	}
}

// rates returns the connections a second. The first call begins to measure.
func (m *meter) rates(now time.Duration) map[target]float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if passed := now - m.since; passed >= rateTime || m.opened == nil {
		for t := range m.opened {
			m.opened[t] /= passed.Seconds()
		}
		m.since, m.last, m.opened = now, m.opened, map[target]float64{}
	}
	return m.last
}

// demand returns the number of source addresses that a target fills, with so many open connections and new ones a second.
func (s *services) demand(protocol uint8, open int, rate float64) float64 {
	if protocol == unix.IPPROTO_UDP {
		return max(float64(open), rate*s.udpTimeout().Seconds()) / usableUDPPorts
	}

	held := float64(open) / usablePorts
	need := held + rate/sourceRate
	if !s.table.UsesSNATPool() && held+rate/loneRate > 1 {
		return max(need, math.Nextafter(1, 2)) // the smallest pool
	}
	return need
}
