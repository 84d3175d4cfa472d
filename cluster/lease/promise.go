package lease

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// A promise is this node's promise, as a voter, to a leader: it grants no other node's lease
// request until the promise ends. It does not vote for another node either, because that node
// would have to wait for the lease. The transfer target that the leader names is an exception.
type promise struct {
	leader  string        // id; "": no leader
	term    uint64        // of the leader
	target  string        // id of the transfer target; "": none
	until   time.Duration // the end
	yielded bool          // the promise is not renewed, see yield
	sent    time.Duration // when the newest request was sent, by the leader's clock

	notBefore time.Duration // the end of all promises that an earlier run of this node may have made
	floor     uint64        // leaders of older terms get no grant
	pending   uint64        // the term of the vote that raft is deciding on; 0: none

	earlier   time.Duration // the end of the promises to leader in other terms, or by an earlier run
	withdrawn time.Duration // leader has withdrawn the requests of term that it sent up to then
	campaign  uint64        // in the terms after term and up to this one, this node has voted only for leader

	without rule // set by tests only
}

// grant promises the lease to leader. It returns false while a promise binds this node,
// with the time until it ends, or false and 0 if the request's term is over.
func (p *promise) grant(now time.Duration, leader string, r Request, raftTerm uint64) (wait time.Duration, ok bool) {
	if p.isOver(leader, r.Term, raftTerm) || p.isTo(leader, r.Term) && r.Sent <= p.withdrawn && p.withdrawn != 0 {
		return 0, false
	}
	if wait := p.binds(now, leader); wait > 0 {
		return wait, false
	}
	if wait := p.yielding(now); p.leader == leader && wait > 0 {
		return wait, false
	}
	if !p.isTo(leader, r.Term) { // another run of the same node may have a different clock
		p.sent, p.target, p.earlier, p.withdrawn, p.campaign = 0, "", p.until, 0, 0
	}
	if r.Sent >= p.sent {
		p.sent, p.target = r.Sent, r.Target
	}
	// An earlier run of the same leader may have received a longer promise.
	p.leader, p.term, p.until, p.yielded = leader, r.Term, max(p.until, now+r.Length), false
	return 0, true
}

func (p *promise) isTo(leader string, term uint64) bool { return p.leader == leader && p.term == term }

// isWithdrawn reports whether the leader has taken back all the requests that this node has granted.
func (p *promise) isWithdrawn() bool { return p.withdrawn != 0 && p.withdrawn >= p.sent }

// newestTerm returns the newest term in which this node may have voted.
func (p *promise) newestTerm(raftTerm uint64) uint64 { return max(p.pending, p.floor, raftTerm) }

// isOver reports whether another node than leader may have been elected with this node's vote since term.
func (p *promise) isOver(leader string, term, raftTerm uint64) bool {
	if p.isTo(leader, term) {
		term = max(term, p.campaign)
	}
	return term < p.newestTerm(raftTerm)
}

// noteCampaign must precede each vote that raft decides on.
func (p *promise) noteCampaign(candidate string, term, raftTerm uint64) {
	if candidate == p.leader && !p.isOver(candidate, p.term, raftTerm) && p.applies(campaign) {
		p.campaign = max(p.campaign, term)
	} else {
		p.campaign = 0
	}
}

// withdraw lets the promise end at until, because leader no longer counts on the requests that it sent in term up to
// sent. It reports whether the promise has changed. A series of withdrawals changes it once.
func (p *promise) withdraw(leader string, term uint64, sent, until time.Duration) (changed bool) {
	if !p.isTo(leader, term) || sent <= p.sent && p.applies(orderProbes) {
		return false
	}
	changed = !p.isWithdrawn()
	p.withdrawn = max(p.withdrawn, sent)
	if !changed {
		return false
	}
	if p.yielded { // another node is about to stand
		until = min(until, p.until)
	}
	if p.until = until; p.applies(keepEarlier) {
		p.until = max(until, p.earlier)
	}
	return true
}

// extend renews the promise that this node, id, made to itself as the leader of term, even if it
// no longer leads. It returns false if another node may lead, because this node has since promised
// the lease to that node or may have voted for it.
func (p *promise) extend(now time.Duration, id string, term uint64, length time.Duration) bool {
	if p.leader != id || p.pending != 0 || p.floor > term || p.yielding(now) > 0 {
		return false
	}
	p.until, p.yielded = max(p.until, now+length), false
	return true
}

// binds returns how long this node must not grant a lease to leader.
func (p *promise) binds(now time.Duration, leader string) time.Duration {
	until := p.notBefore
	if p.leader != leader {
		until = max(until, p.until)
	}
	return max(until-now, 0)
}

// bindsVote returns how long this node must not vote for candidate.
func (p *promise) bindsVote(now time.Duration, candidate string) time.Duration {
	if p.target == candidate {
		return max(p.notBefore-now, 0)
	}
	return p.binds(now, candidate)
}

// leaseEnd returns the end of the lease that is backed by a promise ending at the given time. The leader counts
// the lease from before its request, and subtracts the lateness of its fence.
func leaseEnd(until time.Duration) time.Duration { return until - timing.FenceLateness }

// leaseBinds returns how long a node other than candidate may still have the lease, as far as
// this node knows.
func (p *promise) leaseBinds(now time.Duration, candidate string) time.Duration {
	return max(p.bindsVote(now, candidate)-timing.FenceLateness, 0)
}

// yield stops renewing the promise once the leader's lease has expired, so that candidate
// can be elected. It returns false while the lease is still valid.
func (p *promise) yield(now time.Duration, candidate string) bool {
	if p.leaseBinds(now, candidate) > 0 {
		return false
	}
	p.yielded = p.leader != candidate && now >= leaseEnd(p.until) // a transfer target is elected earlier
	return true
}

// yielding returns the time remaining on a promise that is not renewed, or 0.
func (p *promise) yielding(now time.Duration) time.Duration {
	if !p.yielded {
		return 0
	}
	return max(p.until-now, 0)
}

// release ends the promise because the leader has released its lease. The leader's message was
// sent in term. If it is older than the newest promise, it has no effect.
func (p *promise) release(leader string, term uint64, sent time.Duration) (ended bool) {
	if p.leader != leader || p.term > term || p.term == term && sent < p.sent {
		return false
	}
	p.leader, p.target, p.until = "", "", 0
	return true
}

// ranOut makes a promise that leader has just released look like one that has ended now.
func (p *promise) ranOut(leader string, term uint64, sent, now time.Duration) {
	p.leader, p.term, p.until, p.earlier = leader, term, now, 0
	p.sent, p.withdrawn, p.campaign = sent, sent, 0
}

// beginVote returns 0 if raft may decide on a vote for candidate, or how long a promise
// still forbids that.
func (p *promise) beginVote(now time.Duration, candidate string, term uint64) time.Duration {
	if wait := p.bindsVote(now, candidate); wait > 0 {
		return wait
	}
	p.pending = max(p.pending, term)
	return 0
}

// endVote records raft's decision on a vote. raftTerm is raft's term after the decision.
func (p *promise) endVote(term uint64, granted bool, raftTerm uint64) {
	if granted || raftTerm >= term {
		p.floor = max(p.floor, term)
	}
	if !granted && raftTerm >= term { // this node may have voted for itself
		p.campaign = 0
	}
	if p.pending == term {
		p.pending = 0
	}
}
