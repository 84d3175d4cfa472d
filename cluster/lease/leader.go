package lease

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// maxRequests is the maximum number of unanswered lease requests to one voter. Lost and slow messages must
// not hold up the next request, so Node.Request should give up on one within that many intervals.
const maxRequests = 64

// SoleLease is the lease length in a single-member cluster, if the profile's lease is shorter. There
// is no other node to protect the virtual addresses from, and if a busy host
// renewed a short lease too late, clients would be refused for no reason. A second voter is added
// only when an ordinary promise covers the rest of such a lease; see Settled.
const SoleLease = 5 * time.Second

// lead requests and renews the lease of this node, which was elected in term.
func (m *Machine) lead(now time.Duration, term uint64) {
	if m.term != term {
		m.beginTerm(now, term)
	}
	if m.asking() {
		m.renewal.Watch(now, m.until, m.lastGranted)
	}
	if now >= m.until {
		if m.until != 0 {
			m.noteEnd(now)
		}
		m.lapse(now)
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
		m.renewal.Asked, m.round = now, now+m.interval()
		if m.probes.on {
			m.hold(0)
			m.probe(now)
		} else {
			m.askForLease(now)
		}
	}
	m.wake(m.round)
	if now < m.until {
		m.wake(m.until)
	}
}

// asking reports whether this node wants the lease in its term.
func (h *holder) asking() bool { return h.phase == Requesting || h.phase == Held }

// beginTerm resets the state from the previous term. A lease that this node is still using goes on.
func (m *Machine) beginTerm(now time.Duration, term uint64) {
	if m.phase == Leaving { // the target has lost its leadership to this node
		m.stay(now)
	}
	serves := m.phase == Held && now < m.served && m.promise.leader == m.cfg.ID
	m.term, m.since, m.round = term, now, now
	m.transfer, m.changing, m.muteUntil, m.deposed, m.stoodAgain = nil, false, 0, 0, false
	m.voters = newKnownVoters(m.cfg.ID)
	if serves {
		m.tenures.current.Term = term
		return
	}
	m.phase, m.until, m.probes = Requesting, 0, probes{}
	m.renewal.Asked, m.renewal.Backed, m.renewal.AskedUntil = 0, 0, 0
	m.leaveUntil = now + m.cfg.Timing.Lease
	m.tenures.elected(term, now, 2*m.cfg.Timing.Election)
	// A promise to the former leader means that the former leader may still be serving. Its lease can be
	// shorter than this node's.
	left := m.promise.binds(now, m.cfg.ID)
	if left > m.cfg.Timing.Lease && m.grantedLong {
		m.renewal.NoteInheritance(now, left)
	}
	if left > timing.FenceLateness && !m.fitness.now.Barred {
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

// askForLease begins a round of requests.
func (m *Machine) askForLease(now time.Duration) {
	m.renewal.Begin(&m.probes.patience, now)
	r := Request{Term: m.term, Sent: now, Length: m.chooseLength(now), Fitness: m.voters.fitness(m.recently(now))}
	m.plead(r.Fitness)
	if r.Length > m.cfg.Timing.Lease {
		r.Usual = m.cfg.Timing.Lease
	}
	if m.transfer != nil {
		r.Target, r.Why = m.transfer.Target, m.transfer.Why
	}
	m.request(r)
	m.renew(now)
}

// request sends r to every voter.
func (m *Machine) request(r Request) {
	for _, v := range m.cfg.Raft.Voters() {
		if v.ID == m.cfg.ID {
			m.requestOwn(r)
		} else if to := m.voters.get(v.ID); to.requests < maxRequests {
			to.requests++
			m.cfg.Node.Request(v.ID, r)
		}
	}
}

// requestOwn passes r to this node as a voter. Raft's term is later than r's only if this node has been deposed; see
// unrivalled.
func (m *Machine) requestOwn(r Request) {
	now, own := r.Sent, m.voters.get(m.cfg.ID)
	if r.Length == 0 {
		m.shorten(now, m.cfg.ID, r.Term, r.Sent, now+m.interval())
		own.probed = now
		return
	}
	wait, ok := m.promise.grant(now, m.cfg.ID, r, r.Term)
	if ok {
		own.granted = now
		m.count(own, r)
		own.learn(r.Target, m.transfer)
	} else if wait > 0 {
		m.round = min(m.round, now+wait)
	}
}

// count records the end of the lease that v's grant of r allows.
func (h *holder) count(v *voter, r Request) {
	if r.Sent > h.probes.last || !h.promise.applies(voidGrants) {
		v.until = max(v.until, leasing.Until(r.Sent, r.Length))
	}
}

// Granted handles a voter's answer to r. err is not nil if the voter did not answer or refused.
func (m *Machine) Granted(id string, r Request, report Report, err error) {
	now := m.cfg.Now()
	if err == nil {
		m.renewal.Heard(now, id)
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
	if r.Length == 0 {
		m.probed(now, v, r.Sent)
		return
	}
	m.count(v, r)
	if r.Sent >= v.granted { // answers may arrive out of order
		own := &m.fitness.now
		urgent := own.Barred || own.Dead && report.Fitter(v.report.Fitness) // nobody serves until the transfer
		if urgent && report.Fitter(*own) {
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
	if m.deposed != 0 && !m.stoodAgain {
		m.wake(now)
	}
}

// relax delays the next round of requests if every voter has granted the last one. An idle leader thus
// sends fewer requests, but retransmits a lost one without delay.
func (h *holder) relax() {
	if h.phase == Held && h.round == h.renewal.Asked+h.interval() && h.voters.allGranted(h.cfg.Raft.Voters(), h.renewal.Asked) {
		h.round = h.renewal.Asked + h.cfg.Timing.CalmInterval()
	}
}

// renew extends the lease to the time that a majority has granted.
func (m *Machine) renew(now time.Duration) {
	if !m.mayRenew() || now < m.muteUntil { // a late grant does not end the silence; see lapse
		return
	}
	voters := m.cfg.Raft.Voters()
	since := m.voters.backedSince(voters)
	m.renewal.Answered(now, since)
	if now < m.until {
		m.renewal.Backed = max(m.renewal.Backed, since)
	}
	// A newly elected node does not take the lease yet if a fitter director can lead, unless a move from it may have to wait.
	if m.until == 0 && now < m.leaveUntil && !m.fitness.now.Patient && m.voters.hasFitter(voters, m.fitness.now, m.others) {
		m.cfg.Node.Reconsider()
		return
	}
	until := m.voters.backedUntil(voters)
	if since != 0 && m.cfg.Raft.Sole() {
		until = max(until, leasing.Until(since, SoleLease))
	}
	if until < m.until+leasing.Step || until <= now {
		// The rest of a sole lease is never extended, and a fence would shut well before its end.
		if len(voters) == 1 && now < until && until+leasing.Step < m.until && m.served != 0 {
			m.hold(until)
		}
		return
	}
	if m.until <= now {
		if m.until != 0 {
			m.renewal.Watch(now, m.until, m.lastGranted)
			m.noteEnd(now)
		}
		m.renewal.Backed, m.renewal.Stretched = now, 0 // the requests may have waited for the former leader
	}
	m.renewal.NoteLength(now, until-since)
	m.phase, m.until = Held, until
	m.probes = probes{last: m.probes.last}
	m.renewal.Renewed(&m.probes.patience, until)
	m.serve(now)
	m.cfg.Node.Backed(now - since)
}

// LeaveUntil makes this newly elected node leave the lease to a fitter director until the time
// at, since boot.
func (m *Machine) LeaveUntil(at time.Duration) {
	m.leaveUntil, m.round = at, 0
	m.wake(0)
}

// Report returns a voter's latest answer to this leader. It returns false if the answer is
// older than two leases.
func (h *holder) Report(id string) (Report, bool) {
	return h.voters.report(id, h.recently(h.cfg.Now()))
}

// GrantedIn returns when this leader sent the newest request that the voter has granted in that term;
// 0: none.
func (h *holder) GrantedIn(term uint64, id string) time.Duration {
	if h.term != term {
		return 0
	}
	return h.voters.granted(id)
}

// Follows reports whether a voter has promised this node, the leader of term, at least another half of a lease.
func (h *holder) Follows(term uint64, id string) bool {
	v := h.voters.byID[id]
	return h.term == term && v != nil && v.until-h.cfg.Now() >= h.cfg.Timing.Lease/2
}

// noteEnd records the end of a lease that has expired, or whose holder no longer leads.
func (h *holder) noteEnd(now time.Duration) {
	if !h.tenures.open() {
		return
	}
	if term, _ := h.cfg.Raft.Leads(); now < h.until && term > h.term {
		h.tenures.lost(now, Tenure{Fall: Deposed})
		return
	}
	// The lease has expired, or raft has deposed this leader because too few voters answer.
	how := h.voters.unheard(h.cfg.Raft.Voters(), now-h.cfg.Timing.Lease/2, h.cfg.Node.Name)
	h.tenures.lost(min(now, h.until), how)
}
