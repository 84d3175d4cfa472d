package lease

import (
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
)

// The voters may receive a leader's requests, and be bound by them, while their answers are lost. So a leader whose
// lease has lapsed stops asking. Where leases stretch, it sends probes: requests without a length, which withdraw
// its earlier ones and bind nobody. It asks again as soon as a majority answers. Where they do not stretch,
// it stays silent for a while.

// probes is the leader's state while it has no lease.
type probes struct {
	on       bool
	began    time.Duration // when the first of this series was sent
	last     time.Duration // when the newest was sent; grants of requests up to then do not count
	patience leasing.Patience
}

// lapse decides how a leader without a lease goes on.
func (h *holder) lapse(now time.Duration) {
	length := h.cfg.Timing.Lease
	if h.longest() > length {
		if !h.probes.on && h.asking() && h.renewal.GivesUp(&h.probes.patience, now) {
			h.beginProbes(now)
		}
		return
	}
	h.probes.on = false
	switch {
	case h.until == 0:
	case h.cfg.Raft.Sole() || h.mayExtend(): // no other node can be elected
	case h.muteUntil < h.until:
		h.muteUntil = max(h.until+length, now+h.interval()) // let a resumed process hear of its successor first
	case now > h.until+length && h.muteUntil < now-4*length:
		h.muteUntil = now + 4*length
	}
}

// beginProbes gives up all grants. The lease must have ended.
func (h *holder) beginProbes(now time.Duration) {
	h.probes.on, h.probes.began, h.round, h.renewal.Backed, h.renewal.AskedUntil = true, now, now, 0, 0
	if h.promise.applies(voidGrants) {
		h.voters.forgetGrants()
	}
}

// probe sends a probe to every voter.
func (m *Machine) probe(now time.Duration) {
	m.probes.last = now
	m.request(Request{Term: m.term, Sent: now})
}

// probed handles a voter's answer to a probe that was sent at that time.
func (h *holder) probed(now time.Duration, v *voter, sent time.Duration) {
	v.probed = max(v.probed, sent)
	answered := h.voters.probedSince(h.cfg.Raft.Voters())
	h.renewal.Answered(now, answered)
	if !h.probes.on || answered < h.probes.began {
		return
	}
	h.probes.on, h.round = false, now
	h.renewal.Probed(&h.probes.patience, now, now-sent, h.longest())
	h.wake(now)
}

// answerProbe handles a probe sent by the node from. Its answer says that a request would not be refused.
func (g *grantor) answerProbe(now time.Duration, from string, r Request) error {
	// A leader that can hear needs a moment to ask again.
	g.shorten(now, from, r.Term, r.Sent, now+g.interval())
	if term, _ := g.cfg.Raft.Leads(); g.promise.isOver(from, r.Term, term) {
		return fmt.Errorf("%w: term %d is over", ErrRefused, r.Term)
	}
	if g.servesAlone() {
		return fmt.Errorf("%w: this node serves alone", ErrRefused)
	}
	return nil
}

// shorten lets the promise to leader end at until, because leader has withdrawn all that it sent up to sent.
func (g *grantor) shorten(now time.Duration, leader string, term uint64, sent, until time.Duration) {
	if g.promise.withdraw(leader, term, sent, until) {
		g.renewWaits(now)
	}
}
