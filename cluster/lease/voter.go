package lease

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Limits on requests waiting for a promise to end.
const (
	maxVotes = 16
	maxAsks  = 64
)

// A grantor is a voter's part in the protocol.
type grantor struct {
	*core
	votes      []vote    // vote requests waiting for a promise to end
	asks       []waiting // lease requests waiting for one
	releasedBy releasedBy
	closed     bool
}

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
	m.renewal.Heard(now, from)
	if r.Length == 0 {
		answer(Report{}, m.answerProbe(now, from, r))
		return
	}
	if len(m.asks) >= maxAsks {
		answer(Report{}, fmt.Errorf("%w: %d requests are already waiting", ErrRefused, len(m.asks)))
		return
	}
	w := waiting{from: from, Request: r, arrived: now, deadline: deadline, answer: answer}
	// The target takes the first answer to a request, so a refusal of its repetition would void the grant that is to follow.
	repeats := slices.ContainsFunc(m.asks, func(first waiting) bool { return first.releases && first.from == from && first.Term == r.Term })
	w.releases = repeats || m.handOver(now, &w)
	if !m.grant(now, &w) {
		m.asks = append(m.asks, w)
	}
}

// grant answers w, unless w still has to wait.
func (g *grantor) grant(now time.Duration, w *waiting) (done bool) {
	if g.closed {
		w.answer(Report{}, fmt.Errorf("%w: this node is shutting down", ErrRefused))
		return true
	}
	if w.releases && now < w.deadline {
		g.wake(w.deadline)
		return false
	}
	before := g.promise.target
	term, _ := g.cfg.Raft.Leads()
	// The leader counts its lease from before the request arrived. A longer promise would only delay
	// the successor.
	rest := w.Request
	rest.Length -= now - w.arrived
	var wait time.Duration
	var ok bool
	grant := func() bool { wait, ok = g.promise.grant(now, w.from, rest, term); return ok }
	if g.awaitsTerm(rest, term) {
		wait = g.interval()
	} else if g.cfg.Gate == nil {
		grant()
	} else if !g.cfg.Gate(cmp.Or(rest.Usual, rest.Length), grant) {
		w.answer(Report{}, fmt.Errorf("%w: this node serves alone", ErrRefused))
		return true
	}
	switch {
	case ok:
		if g.promise.target != before {
			g.renewWaits(now)
		}
		g.granted = now
		g.cfg.Node.Heard(w.from, w.Term)
		g.grantedLong = w.Usual != 0
		g.renewal.Forget() // the leader judges the strain
		w.answer(g.report(now, w), nil)
		return true
	case wait == 0:
		w.answer(Report{}, fmt.Errorf("%w: term %d is over", ErrRefused, w.Term))
		return true
	case now >= w.deadline:
		w.answer(Report{}, fmt.Errorf("%w: another leader's lease has not ended", ErrRefused))
		return true
	}
	g.wake(min(now+wait, w.deadline))
	return false
}

// report stores the contents of a granted request and returns the answer.
func (g *grantor) report(now time.Duration, w *waiting) Report {
	if w.Target == g.cfg.ID {
		g.tenures.chosen(g.cfg.Node.Name(w.from), bounded(w.Why))
	}
	g.others = w.Fitness
	_, pleads := w.Fitness[w.from]
	g.fitness.hear(now, w.Term, pleads)
	r := Report{Fitness: g.Told(), LastIndex: g.cfg.Raft.LastIndex(), HandedOver: w.handedOver, Why: w.why}
	if by := g.releasedBy; by.id != "" && by.term < w.Request.Term {
		if by.id == w.from { // that node leads again
			g.releasedBy = releasedBy{}
		} else if !w.handedOver {
			r.ReleasedByID, r.Why = by.id, by.why
		}
	}
	return r
}

// Silence returns the time since this node last granted another node's request.
func (g *grantor) Silence() time.Duration { return g.cfg.Now() - g.granted }

// HandleRelease handles the message that the node from has released the lease.
func (m *Machine) HandleRelease(from string, r Release) {
	now := m.cfg.Now()
	m.tenures.freed(m.cfg.Node.Name(from), bounded(r.Why), now) // before this node may have the lease
	m.releasedBy = releasedBy{from, bounded(r.Why), r.Term}
	term, _ := m.cfg.Raft.Leads()
	unelected := m.promise.target == "" || term <= m.promise.term && m.promise.applies(releaseMidway) // no target was elected
	unplanned := m.promise.leader == from && unelected
	if m.promise.release(from, r.Term, r.Sent) {
		if unplanned { // the succession needs to know the former leader
			m.promise.ranOut(from, r.Term, r.Sent, now)
		}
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
func (g *grantor) HandleVote(candidate string, term uint64, decide func(pass bool)) {
	now := g.cfg.Now()
	wait := g.beginVote(now, candidate, term)
	switch {
	case wait == 0:
		decide(true)
	case len(g.votes) >= maxVotes:
		decide(false)
	default:
		g.votes = append(g.votes, vote{candidate, term, now + wait, decide})
		g.wake(now + wait)
	}
}

// beginVote returns 0 if raft may decide on the vote, or how long a promise still forbids that.
func (g *grantor) beginVote(now time.Duration, candidate string, term uint64) time.Duration {
	if g.promise.bindsVote(now, candidate) == 0 {
		raftTerm, _ := g.cfg.Raft.Leads()
		g.promise.noteCampaign(candidate, term, raftTerm)
	}
	return g.promise.beginVote(now, candidate, term)
}

// MayPreVote reports whether no promise forbids a vote for candidate, which may be this node, and no stall of this
// node has kept it from hearing the leader.
func (m *Machine) MayPreVote(candidate string) bool {
	now := m.cfg.Now()
	m.noteStall(now)
	return m.promise.bindsVote(now, candidate) == 0 && (now >= m.excuse.Until || candidate == m.promise.leader)
}

// Called must be called when the leader from tells this node to stand for election.
func (g *grantor) Called(from string) { g.tenures.called(g.cfg.Node.Name(from), g.cfg.Now()) }

// VoteDecided must be called when raft has decided on a vote in that term.
func (g *grantor) VoteDecided(term uint64, granted bool) {
	raftTerm, _ := g.cfg.Raft.Leads()
	g.promise.endVote(term, granted, raftTerm)
}

// retry answers the waiting requests that no promise forbids any more.
func (g *grantor) retry(now time.Duration) {
	g.votes = slices.DeleteFunc(g.votes, func(v vote) bool {
		wait := g.beginVote(now, v.candidate, v.term)
		if wait > 0 && now < v.last {
			g.wake(v.last)
			return false
		}
		v.decide(wait == 0)
		return true
	})
	waiting := g.asks
	g.asks = nil // HandleRequest may be called during the loop and must not see them
	for i := range waiting {
		if !g.grant(now, &waiting[i]) {
			g.asks = append(g.asks, waiting[i])
		}
	}
}

// renewWaits updates how long votes wait, after the leader has released its lease or has
// named a transfer target.
func (g *grantor) renewWaits(now time.Duration) {
	for i := range g.votes {
		v := &g.votes[i]
		v.last = now + g.promise.bindsVote(now, v.candidate)
	}
	g.wake(0)
}
