package pair

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// leases are the lease lengths of the two directors, which differ during a change of profile.
type leases struct {
	own      time.Duration
	peer     time.Duration // in its last beacon; 0 before the first
	former   time.Duration // a longer one, on which the peer's permit may still be based
	replaced time.Duration // since when the peer is known not to use former; forever if it is not known
	news     bool          // a beacon of this tick has told that; see date
}

func (l *leases) longest() time.Duration { return max(l.own, l.peer, l.former) }

func (l *leases) shortest() time.Duration {
	if l.peer == 0 {
		return l.own
	}
	return min(l.own, l.peer)
}

func limited(lease time.Duration) time.Duration {
	return min(max(lease, timing.MinLease), timing.MaxLease)
}

// hearLease takes the lease of the peer's beacon.
func (m *Machine) hearLease(now, lease time.Duration) {
	l := &m.leases
	if lease = limited(lease); lease < l.peer {
		l.former, l.replaced = max(l.former, l.peer), forever
	}
	l.peer, l.news = lease, true
	if !m.applies(dateAfterHearing) {
		l.date(now)
	}
}

// date takes a time after the beacons were read. The tick's own time may lie before a pause, in which they were sent.
func (l *leases) date(now time.Duration) {
	if l.news {
		l.replaced, l.news = min(l.replaced, now), false
	}
}

// expireLease forgets the former lease when no permit or wait can be based on it. If it was this director's own, the
// peer goes on allowing for it until it hears the new one, even across a restart with a longer lease.
func (m *Machine) expireLease(now time.Duration) {
	if m.applies(awaitHearing) {
		now = m.mutual
	}
	if l := &m.leases; now-l.replaced > 2*l.former {
		l.former = 0
	}
}

// Longest returns the lease that waits are based on. The caller stores it for Recall when it changes.
func (m *Machine) Longest() time.Duration { return m.leases.longest() }

// Recall tells of a lease that the peer may use although no beacon has said so: after New, the last
// Longest of the previous run, and with each Granted, the usual length of the
// peer's requests. Without it, a director
// with a much shorter lease can end its wait before the peer's next beacon, or within its permit.
func (m *Machine) Recall(lease time.Duration) {
	if l := &m.leases; lease >= l.former {
		l.former, l.replaced = min(lease, timing.MaxLease), forever
	}
}

// RecallPeer tells a new Machine the lease in the last beacon that an earlier run heard, or 0.
// Permits are no longer than that: a peer that is down cannot learn of a longer lease.
func (m *Machine) RecallPeer(lease time.Duration) {
	if lease != 0 {
		m.leases.peer = limited(lease)
	}
}
