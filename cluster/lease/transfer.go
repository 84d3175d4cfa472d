package lease

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// A Transfer is one attempt to transfer leadership to another node.
type Transfer struct {
	Target string // id of the next leader
	Name   string
	Why    string // the reason, for the events of both nodes
}

// BeginTransfer names the target of t to the voters. It returns false when this node does
// not lead or has not asked for the lease in this term yet.
func (m *Machine) BeginTransfer(t *Transfer) bool {
	if term, leads := m.cfg.Raft.Leads(); !leads || m.term != term {
		return false
	}
	m.transfer, m.round = t, 0
	m.voters.forgetTarget()
	m.wake(0)
	return true
}

// TargetKnown reports whether the target of t and every voter that is still answering know of
// the transfer.
func (m *Machine) TargetKnown(t *Transfer) bool {
	return m.transfer == t && m.voters.knowTarget(m.cfg.Raft.Voters(), t.Target, m.recently(m.cfg.Now()))
}

// EndTransfer ends t. The voters may no longer elect its target while this node leads.
func (m *Machine) EndTransfer(t *Transfer) {
	if m.transfer == t {
		m.transfer = nil
	}
	if m.promise.leader == m.cfg.ID && m.promise.target == t.Target {
		m.promise.target = ""
	}
	m.round = 0
	m.wake(0)
}

// HandsOver reports whether this node, which no longer leads, keeps serving until the
// transfer target asks for the lease.
func (m *Machine) HandsOver() bool {
	switch m.phase {
	case Leaving:
		return m.cfg.Now() < m.served
	case Releasing, Released, Closed:
		return false
	}
	return m.transfer != nil && m.cfg.Now() < m.served
}

// AwaitsTarget reports whether it is too early to end a transfer whose target is late: the lease is being handed over,
// or is stretched so far that this node can serve on, and still release it before the fence shuts.
func (m *Machine) AwaitsTarget() bool {
	if m.phase == Leaving || m.phase == Releasing || m.phase == Released {
		return true
	}
	if m.transfer == nil {
		return false
	}
	leader, left := m.cfg.Raft.Leader(), m.served-m.cfg.Now()
	return (leader == "" || leader == m.transfer.Target) && left > m.cfg.Timing.Lease+m.renewal.Length/timing.Slew
}

// handOver enters phase Leaving if the request w comes from the transfer target, as the leader
// of a later term. The request waits for Released.
func (m *Machine) handOver(now time.Duration, w *waiting) bool {
	t := m.transfer
	if t == nil || t.Target != w.from || w.Term <= m.term || m.phase == Leaving || m.phase == Releasing || m.phase == Released || m.phase == Closed {
		return false
	}
	m.phase, m.transfer, m.leaves = Leaving, nil, t
	if now >= m.served {
		m.release(now)
		return true
	}
	m.leavesBy = min(m.served, now+m.cfg.Timing.Lease) // the target stays prepared for no longer
	m.cfg.Node.Leave(m.term, m.leavesBy)
	m.wake(m.leavesBy)
	return true
}

// leave reports whether this node is in phase Leaving. It ends the phase when the lease ends.
func (m *Machine) leave(now time.Duration) bool {
	if m.phase != Leaving {
		return false
	}
	if now >= min(m.served, m.leavesBy) {
		m.release(now)
		return false
	}
	m.wake(m.leavesBy)
	return true
}

// Left must be called when this node, the leader of term, has prepared the transfer target: see
// Node.Leave. The machine then releases the lease.
func (m *Machine) Left(term uint64) {
	if m.phase == Leaving && m.term == term {
		m.release(m.cfg.Now())
	}
}

// stay ends the phase Leaving without a release, because this node leads again.
func (m *Machine) stay(now time.Duration) {
	m.leaves = nil
	for i := range m.asks {
		m.asks[i].releases = false
	}
	m.retry(now)
}

// release starts releasing the lease for the transfer target.
func (m *Machine) release(now time.Duration) {
	t := m.leaves
	m.phase, m.leaves, m.renewal.AskedUntil = Releasing, nil, 0
	m.tenures.lost(now, Tenure{Fall: Given, Heir: t.Name, Why: t.Why})
	m.hold(0)
	m.cfg.Node.Release(Release{Term: m.term, Sent: now, Why: t.Why})
}

// Released must be called with the argument of Node.Release once this node has stopped serving. If
// err is not nil, the release is repeated until the lease expires.
func (m *Machine) Released(r Release, err error) {
	now := m.cfg.Now()
	if m.phase == Releasing {
		m.phase = Released
	}
	if err != nil && r.Term == m.term && m.promise.applies(releaseAgain) {
		m.unreleased, m.repeatAt = &r, now+m.interval()
		m.wake(m.repeatAt)
	}
	if err == nil && m.promise.release(m.cfg.ID, r.Term, r.Sent) {
		m.renewWaits(now)
	}
	for i := range m.asks {
		if w := &m.asks[i]; w.releases {
			w.releases, w.handedOver, w.why = false, err == nil, r.Why
		}
	}
	m.retry(now)
}

// repeatRelease tries a failed release again. A stretched lease lasts much longer than a slow fence needs to shut, or
// than half of a pair needs to yield.
func (m *Machine) repeatRelease(now time.Duration) {
	switch r := m.unreleased; {
	case r == nil || m.phase != Released || m.promise.leader != m.cfg.ID || now >= m.promise.until:
		m.unreleased = nil
	case now < m.repeatAt:
		m.wake(m.repeatAt)
	default:
		m.phase, m.unreleased = Releasing, nil
		m.cfg.Node.Release(*r)
	}
}
