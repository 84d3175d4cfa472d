package lease

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// A pair of voters cannot elect a new leader after the loss of one voter, because the election
// needs both votes. So the leader of a pair may keep its lease alone (Config.Hold). There is no
// other leader, because this node has not voted for one. There will be none as long as this node
// promises the lease to itself and names no transfer target.

// Alone reports whether this node, which does not lead, is extending its lease on its own.
func (m *Machine) Alone() bool {
	if _, leads := m.cfg.Raft.Leads(); leads || !m.mayExtend() {
		return false
	}
	return m.promise.extend(m.cfg.Now(), m.cfg.ID, m.term, 0)
}

// mayExtend reports whether this node is half of a pair and has a lease to extend. If
// the log has entries from a later term, another leader may have been elected without this node's
// vote, by voters that have since left the cluster.
func (h *holder) mayExtend() bool {
	if !h.cfg.Hold || h.phase != Held || h.changing || !h.cfg.Raft.Pair() {
		return false
	}
	return h.cfg.Raft.LastTerm() <= h.term
}

// extendAlone extends the lease using only this node's own promise, and reports whether that was
// possible.
func (m *Machine) extendAlone(now time.Duration) bool {
	length := m.cfg.Timing.Lease
	if !m.mayExtend() || !m.promise.extend(now, m.cfg.ID, m.term, length) {
		return false
	}
	m.wake(now + m.interval())
	if until := now + length - length/timing.Drift - timing.FenceLateness; until > m.until {
		m.until = until
		m.serve(now)
	}
	return true
}
