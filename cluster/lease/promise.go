package lease

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/timing"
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
}

// grant promises the lease to leader. It returns false while a promise binds this node,
// with the time until it ends, or false and 0 if the request's term is over.
func (p *promise) grant(now time.Duration, leader string, r Request, raftTerm uint64) (wait time.Duration, ok bool) {
	if r.Term < p.pending || r.Term < p.floor || r.Term < raftTerm {
		return 0, false
	}
	if wait := p.binds(now, leader); wait > 0 {
		return wait, false
	}
	if wait := p.yielding(now); p.leader == leader && wait > 0 {
		return wait, false
	}
	if p.leader != leader || p.term != r.Term { // another run of the same node may have a different clock
		p.sent, p.target = 0, ""
	}
	if r.Sent >= p.sent {
		p.sent, p.target = r.Sent, r.Target
	}
	// An earlier run of the same leader may have received a longer promise.
	p.leader, p.term, p.until, p.yielded = leader, r.Term, max(p.until, now+r.Length), false
	return 0, true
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
	if p.pending == term {
		p.pending = 0
	}
}
