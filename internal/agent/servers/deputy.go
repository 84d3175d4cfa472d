package servers

import (
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
)

const (
	// deputyAfter is how long the owner of a group waits for an active director. It outlasts an ordinary election.
	deputyAfter = 2 * time.Second
	// deputyPoll is the time between two looks at the leases meanwhile.
	deputyPoll = 500 * time.Millisecond
)

// A deputy decides when the owner of a group judges the real servers itself, because the log gets no new verdicts.
// Only Checker.run writes it.
type deputy struct {
	since  time.Time // zero = the log gets them
	judges atomic.Bool
}

// leaderless reports whether no verdicts can reach this node through the log. Half of a pair that leads alone may be
// barred from the active role.
func leaderless(s cluster.State) bool {
	return s.Leader == "" || s.Active == "" || s.Pair.ChangesAlone && !s.Pair.Alone
}

// unwritten reports whether a disk that is full or read-only keeps verdicts out of this node's log.
func unwritten(s cluster.State) bool { return s.Disk != nil || s.Frozen != nil }

// unheard reports whether this director, in role r, may have to judge in place of the active one. owned means that
// there are groups with one owner.
func (c *Checker) unheard(r role.Role, owned bool) bool {
	if r.Active || !owned && !r.Serves {
		return false
	}
	s := c.node.State()
	return unwritten(s) || owned && leaderless(s)
}

func ownsGroup(leases role.Reader) bool { return role.Owned(leases, boottime.Now()).Groups() != 0 }

// update reports whether it must be called again after deputyPoll.
func (d *deputy) update(unheard, serves bool, now time.Time) (again bool) {
	if !unheard {
		d.since = time.Time{}
	} else if d.since.IsZero() {
		d.since = now
	}
	d.judges.Store(unheard && now.Sub(d.since) >= deputyAfter && serves)
	return unheard
}
