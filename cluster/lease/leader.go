package lease

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/timing"
)

// maxRequests is the maximum number of unanswered lease requests to one voter. With more than one,
// a lost message does not hold up the next request.
const maxRequests = 3

// leaseStep is the shortest extension of a lease. The requests in one round are sent
// at almost the same time.
const leaseStep = time.Millisecond

// SoleLease is the lease length in a single-member cluster, if the profile's lease is shorter. There
// is no other node to protect the virtual addresses from, and if a busy host
// renewed a short lease too late, clients would be refused for no reason. A second voter is added
// only when an ordinary promise covers the rest of such a lease; see Settled.
const SoleLease = 5 * time.Second

// lead requests and renews the lease of this node, which leads in term.
func (m *Machine) lead(now time.Duration, term uint64) {
	length := m.cfg.Timing.Lease
	if m.term != term {
		m.beginTerm(now, term)
	}
	if m.until != 0 && now >= m.until {
		m.noteEnd(now)
		// The voters may receive this node's requests and be bound by them, while their answers
		// are lost. Send none for a while, so that another node can be elected.
		switch {
		case m.cfg.Raft.Sole() || m.mayExtend(): // no other node can be elected
		case m.muteUntil < m.until:
			m.muteUntil = max(m.until+length, now+m.interval()) // let a resumed process hear of its successor first
		case now > m.until+length && m.muteUntil < now-4*length:
			m.muteUntil = now + 4*length
		}
	}
	switch {
	case m.leave(now):
		return
	case m.phase == Releasing || m.phase == Released:
		m.hold(0)
		return
	case now < m.muteUntil:
		m.hold(0)
		m.wake(m.muteUntil)
		return
	case m.phase == Preparing:
		return
	}
	if now >= m.round {
		m.asked, m.round = now, now+m.interval()
		m.request(now)
		m.renew(now)
	}
	m.wake(m.round)
}

// beginTerm resets the state from the previous term.
func (m *Machine) beginTerm(now time.Duration, term uint64) {
	if m.phase == Leaving { // the target has lost its leadership to this node
		m.stay(now)
	}
	m.phase, m.term, m.since, m.until, m.round = Requesting, term, now, 0, now
	m.transfer, m.changing, m.muteUntil = nil, false, 0
	m.voters = newKnownVoters(m.cfg.ID)
	m.leaveUntil = now + m.cfg.Timing.Lease
	m.tenures.elected(term, now, 2*m.cfg.Timing.Election)
	// A promise to the former leader means that the former leader may still be serving. Its lease can be
	// shorter than this node's.
	if left := m.promise.binds(now, m.cfg.ID); left > timing.FenceLateness && !m.fitness.now.Barred {
		m.phase = Preparing
		m.cfg.Node.Prepare(term, min(left, m.cfg.Timing.Lease)*2/3)
	}
}

// Prepared must be called when this node, elected in term, is ready to serve.
func (m *Machine) Prepared(term uint64) {
	if m.term == term && m.phase == Preparing {
		m.phase, m.round = Requesting, 0
		m.wake(0)
	}
}

// request asks every voter for the lease.
func (m *Machine) request(now time.Duration) {
	r := Request{Term: m.term, Sent: now, Length: m.cfg.Timing.Lease, Fitness: m.voters.fitness(m.recently(now))}
	if m.transfer != nil {
		r.Target, r.Why = m.transfer.Target, m.transfer.Why
	}
	for _, v := range m.cfg.Raft.Voters() {
		if v.ID == m.cfg.ID {
			m.requestOwn(now, r)
		} else if to := m.voters.get(v.ID); to.requests < maxRequests {
			to.requests++
			m.cfg.Node.Request(v.ID, r)
		}
	}
}

// requestOwn requests the lease from this node as a voter.
func (m *Machine) requestOwn(now time.Duration, r Request) {
	term, _ := m.cfg.Raft.Leads()
	wait, ok := m.promise.grant(now, m.cfg.ID, r, term)
	if ok {
		own := m.voters.get(m.cfg.ID)
		own.granted = now
		own.learn(r.Target, m.transfer)
	} else if wait > 0 {
		m.round = min(m.round, now+wait)
	}
}

// Granted handles a voter's answer to r. err is not nil if the voter did not answer or refused.
func (m *Machine) Granted(id string, r Request, report Report, err error) {
	now := m.cfg.Now()
	if err == nil {
		report.Fitness = report.Bounded()
		if report.HandedOver {
			m.tenures.freed(m.cfg.Node.Name(id), bounded(report.Why), now)
			if m.promise.release(id, r.Term, 0) { // the lease of its former term
				m.retry(now)
			}
		} else if report.ReleasedByID != "" {
			m.tenures.freed(m.cfg.Node.Name(report.ReleasedByID), bounded(report.Why), now)
		}
	}
	if m.term != r.Term {
		return
	}
	v := m.voters.get(id)
	v.requests--
	if err != nil {
		return
	}
	if r.Sent >= v.granted { // answers may arrive out of order
		if m.fitness.now.Barred && report.Fitter(m.fitness.now) { // nobody serves until the transfer
			m.cfg.Node.Reconsider()
		}
		v.granted, v.report = r.Sent, report
		if !v.learn(r.Target, m.transfer) {
			m.round = now
		}
	}
	m.renew(now)
	m.relax()
	m.wake(m.round)
}

// relax delays the next round of requests if every voter has granted the last one. An idle leader thus
// sends fewer requests, but retransmits a lost one without delay.
func (m *Machine) relax() {
	if m.phase == Held && m.round == m.asked+m.interval() && m.voters.allGranted(m.cfg.Raft.Voters(), m.asked) {
		m.round = m.asked + m.cfg.Timing.CalmInterval()
	}
}

// renew extends the lease to the time that a majority has granted.
func (m *Machine) renew(now time.Duration) {
	if term, leads := m.cfg.Raft.Leads(); !leads || term != m.term || m.phase != Requesting && m.phase != Held {
		return
	}
	voters := m.cfg.Raft.Voters()
	// A newly elected node does not take the lease yet if a fitter director can lead.
	if m.until == 0 && now < m.leaveUntil && m.voters.hasFitter(voters, m.fitness.now, m.others) {
		m.cfg.Node.Reconsider()
		return
	}
	length := m.cfg.Timing.Lease
	if m.cfg.Raft.Sole() {
		length = max(length, SoleLease)
	}
	until := m.voters.backedUntil(voters, length)
	if until < m.until+leaseStep || until <= now {
		// The rest of a sole lease is never extended, and a fence would shut well before its end.
		if len(voters) == 1 && now < until && until+leaseStep < m.until && m.served != 0 {
			m.hold(until)
		}
		return
	}
	if m.until != 0 && m.until <= now {
		m.noteEnd(now)
	}
	m.phase, m.until = Held, until
	m.serve(now)
	m.cfg.Node.Backed(now - m.voters.backedSince(voters))
}

// LeaveUntil makes this newly elected node leave the lease to a fitter director until the time
// at, since boot.
func (m *Machine) LeaveUntil(at time.Duration) {
	m.leaveUntil, m.round = at, 0
	m.wake(0)
}

// Report returns a voter's latest answer to this leader. It returns false if the answer is
// older than two leases.
func (m *Machine) Report(id string) (Report, bool) {
	return m.voters.report(id, m.recently(m.cfg.Now()))
}

// GrantedIn returns when this leader sent the newest request that the voter has granted in that term;
// 0: none.
func (m *Machine) GrantedIn(term uint64, id string) time.Duration {
	if m.term != term {
		return 0
	}
	return m.voters.granted(id)
}

// noteEnd records the end of a lease that has expired, or whose holder no longer leads.
func (m *Machine) noteEnd(now time.Duration) {
	if !m.tenures.open() {
		return
	}
	if term, _ := m.cfg.Raft.Leads(); now < m.until && term > m.term {
		m.tenures.lost(now, Tenure{Fall: Deposed})
		return
	}
	// The lease has expired, or raft has deposed this leader because too few voters answer.
	how := m.voters.unheard(m.cfg.Raft.Voters(), now-m.cfg.Timing.Lease/2, m.cfg.Node.Name)
	m.tenures.lost(min(now, m.until), how)
}
