package lease

import (
	"fmt"
	"slices"
	"time"
)

// Limits on requests waiting for a promise to end.
const (
	maxVotes = 16
	maxAsks  = 64
)

// A waiting is a lease request that waits for a promise to end, so that the next lease can begin
// at once.
type waiting struct {
	from string
	Request
	arrived    time.Duration
	deadline   time.Duration
	answer     func(Report, error)
	releases   bool // this node is releasing its own lease for this request
	handedOver bool // this node has released its own lease
	why        string
}

// HandleRequest answers a lease request sent by the node from, by deadline at the latest. It calls answer
// once, possibly before it returns; answer must not block. Errors match ErrRefused.
func (m *Machine) HandleRequest(from string, r Request, deadline time.Duration, answer func(Report, error)) {
	now := m.cfg.Now()
	if len(m.asks) >= maxAsks {
		answer(Report{}, fmt.Errorf("%w: %d requests are already waiting", ErrRefused, len(m.asks)))
		return
	}
	w := waiting{from: from, Request: r, arrived: now, deadline: deadline, answer: answer}
	w.releases = m.handOver(now, &w)
	if !m.grant(now, &w) {
		m.asks = append(m.asks, w)
	}
}

// grant answers w, unless w still has to wait.
func (m *Machine) grant(now time.Duration, w *waiting) (done bool) {
	if w.releases && now < w.deadline {
		m.wake(w.deadline)
		return false
	}
	before := m.promise.target
	term, _ := m.cfg.Raft.Leads()
	// The leader counts its lease from before the request arrived. A longer promise would only delay
	// the successor.
	rest := w.Request
	rest.Length -= now - w.arrived
	var wait time.Duration
	var ok bool
	grant := func() bool { wait, ok = m.promise.grant(now, w.from, rest, term); return ok }
	if m.cfg.Gate == nil {
		grant()
	} else if !m.cfg.Gate(rest.Length, grant) {
		w.answer(Report{}, fmt.Errorf("%w: this node serves alone", ErrRefused))
		return true
	}
	switch {
	case ok:
		if m.promise.target != before {
			m.renewWaits(now)
		}
		m.cfg.Node.Heard(w.from, w.Term)
		w.answer(m.report(now, w), nil)
		return true
	case wait == 0:
		w.answer(Report{}, fmt.Errorf("%w: term %d is over", ErrRefused, w.Term))
		return true
	case now >= w.deadline:
		w.answer(Report{}, fmt.Errorf("%w: another leader's lease has not ended", ErrRefused))
		return true
	}
	m.wake(min(now+wait, w.deadline))
	return false
}

// report stores the contents of a granted request and returns the answer.
func (m *Machine) report(now time.Duration, w *waiting) Report {
	if w.Target == m.cfg.ID {
		m.tenures.chosen(m.cfg.Node.Name(w.from), bounded(w.Why))
	}
	m.others = w.Fitness
	r := Report{Fitness: m.Told(), LastIndex: m.cfg.Raft.LastIndex(), HandedOver: w.handedOver, Why: w.why}
	if by := m.releasedBy; by.id != "" && by.term < w.Request.Term {
		if by.id == w.from { // that node leads again
			m.releasedBy = releasedBy{}
		} else if !w.handedOver {
			r.ReleasedByID, r.Why = by.id, by.why
		}
	}
	return r
}

// HandleRelease handles the message that the node from has released the lease.
func (m *Machine) HandleRelease(from string, r Release) {
	now := m.cfg.Now()
	m.tenures.freed(m.cfg.Node.Name(from), bounded(r.Why), now) // before this node may have the lease
	m.releasedBy = releasedBy{from, bounded(r.Why), r.Term}
	if m.promise.release(from, r.Term, r.Sent) {
		m.renewWaits(now)
		m.retry(now)
	}
	m.round = 0 // this node may already lead and be waiting for the end of its promise
	m.wake(0)
}

// A vote is a vote request that waits for a promise to end. After a refusal the candidate would
// have to start another election, which takes longer than the rest of the promise.
type vote struct {
	candidate string
	term      uint64
	last      time.Duration // when the promise ends; it may be renewed until then
	decide    func(pass bool)
}

// HandleVote determines whether raft may decide on a vote for candidate. It calls decide once,
// possibly before it returns; decide must not block. After decide(true), the caller must call VoteDecided.
func (m *Machine) HandleVote(candidate string, term uint64, decide func(pass bool)) {
	now := m.cfg.Now()
	wait := m.promise.beginVote(now, candidate, term)
	switch {
	case wait == 0:
		decide(true)
	case len(m.votes) >= maxVotes:
		decide(false)
	default:
		m.votes = append(m.votes, vote{candidate, term, now + wait, decide})
		m.wake(now + wait)
	}
}

// MayPreVote reports whether no promise forbids a vote for candidate.
func (m *Machine) MayPreVote(candidate string) bool {
	return m.promise.bindsVote(m.cfg.Now(), candidate) == 0
}

// Called must be called when the leader from tells this node to stand for election.
func (m *Machine) Called(from string) { m.tenures.called(m.cfg.Node.Name(from), m.cfg.Now()) }

// VoteDecided must be called when raft has decided on a vote in that term.
func (m *Machine) VoteDecided(term uint64, granted bool) {
	raftTerm, _ := m.cfg.Raft.Leads()
	m.promise.endVote(term, granted, raftTerm)
}

// retry answers the waiting requests that no promise forbids any more.
func (m *Machine) retry(now time.Duration) {
	m.votes = slices.DeleteFunc(m.votes, func(v vote) bool {
		wait := m.promise.beginVote(now, v.candidate, v.term)
		if wait > 0 && now < v.last {
			m.wake(v.last)
			return false
		}
		v.decide(wait == 0)
		return true
	})
	waiting := m.asks
	m.asks = nil // HandleRequest may be called during the loop and must not see them
	for i := range waiting {
		if !m.grant(now, &waiting[i]) {
			m.asks = append(m.asks, waiting[i])
		}
	}
}

// renewWaits updates how long votes wait, after the leader has released its lease or has
// named a transfer target.
func (m *Machine) renewWaits(now time.Duration) {
	for i := range m.votes {
		v := &m.votes[i]
		v.last = now + m.promise.bindsVote(now, v.candidate)
	}
	m.wake(0)
}
