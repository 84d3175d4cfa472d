package pair

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/timing"
)

// leases are the lease lengths of the two directors, which differ during a change of profile.
type leases struct {
	own      time.Duration
	peer     time.Duration // in its last beacon; 0 before the first
	former   time.Duration // a longer one, on which the peer's permit may still be based
	replaced time.Duration // since when the peer is known not to use former; forever if it is not known
}

func (l *leases) longest() time.Duration { return max(l.own, l.peer, l.former) }

func (l *leases) shortest() time.Duration {
	if l.peer == 0 {
		return l.own
	}
	return min(l.own, l.peer)
}

func (l *leases) hear(now, lease time.Duration) {
	lease = min(max(lease, timing.MinLease), timing.MaxLease)
	if lease < l.peer {
		l.former, l.replaced = max(l.former, l.peer), now
	}
	l.peer, l.replaced = lease, min(l.replaced, now)
}

// expire forgets the former lease when no permit or wait can be based on it.
func (l *leases) expire(now time.Duration) {
	if now-l.replaced > 2*l.former {
		l.former = 0
	}
}

// Longest returns the lease that waits are based on. The caller stores it for Recall when it changes.
func (m *Machine) Longest() time.Duration { return m.leases.longest() }

// Recall tells a new Machine the last Longest of the previous run. Without it, a director that
// restarts with a much shorter lease can end its wait between two of the peer's beacons.
func (m *Machine) Recall(longest time.Duration) {
	m.leases.former, m.leases.replaced = min(longest, timing.MaxLease), forever
}
