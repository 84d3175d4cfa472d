package cluster

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// stopPatience is how long a stop waits at the gate. It leaves two thirds of the unit's time to the rest of the stop.
	stopPatience = 10 * time.Second
	// lapseTime is how long that wait outlasts the owner's patience, because a lease may lapse and return. A fault moves
	// the slot meanwhile.
	lapseTime = 500 * time.Millisecond
)

// AwaitHeirs precedes a planned stop. It returns when each of this node's leases has an heir that has passed Config.Proof,
// or needs none, and at the latest after 10 s. Until then the node serves as before, so a peer that has just started can
// join and catch up. Directors that stop together do not wait for each other.
func (n *Node) AwaitHeirs(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stopPatience)
	defer cancel()
	n.stopping.Store(true)
	if n.raft.Load() == nil {
		return
	}

	var waits, renewal sync.WaitGroup
	for id := range (n.gate.patient(false) | n.gate.patient(true)).All() {
		waits.Go(func() {
			if err := n.awaitHeir(ctx, id); err != nil {
				n.log.Warn("this node stops anyway, so connections may break", "reason", err)
			} else if id == slot.Default {
				renewal.Go(func() { n.renewProof(ctx) })
			}
		})
	}
	waits.Wait()

	cancel()
	renewal.Wait()
}

// renewProof repeats the proof of the next leader while groups wait, because it is Fitness.Patient only for a few seconds.
// It remains the choice even if a proof fails: asking the others again could take longer than its patience lasts.
func (n *Node) renewProof(ctx context.Context) {
	heir := n.gate.reservedHeir(slot.Default)
	for heir != "" && notify.Sleep(ctx, answerAge) {
		_ = n.cfg.Proof(ctx, heir, slot.Of(slot.Default))
	}
}

// awaitHeir is AwaitHeirs for one slot. It returns why the gate is still shut when ctx ends.
func (n *Node) awaitHeir(ctx context.Context, id slot.ID) error {
	patientAt := time.Now()
	lapsed := func() bool {
		// A proven heir is patient too, but has nothing to hand over unless it is elected.
		standsBy := id == slot.Default && n.State().Active != n.id
		if !standsBy && n.gate.patient(id != slot.Default).Has(id) {
			patientAt = time.Now()
		}
		return time.Since(patientAt) >= lapseTime
	}

	var absent []string
	var shut error
	for !lapsed() {
		changed, heirs := n.gate.changed.Next(), n.lastHeirs(id, absent)
		if len(heirs) == 0 {
			return nil
		}

		heir, proven, err := n.gate.decide(id, heirs)
		switch {
		case err != nil:
			shut = err
		case proven:
			n.gate.reserve(id, heir)
			if n.awaitMajority(ctx, id, heir, lapsed) {
				return nil
			}
			absent = append(absent, heir)
			continue
		case heir != "":
			absent = append(absent, heirs...)
			continue
		}

		if !awaitNews(ctx, changed) {
			return shut
		}
	}
	return nil
}

// awaitMajority lets half of a pair, whose peer has only just returned, get the lease that it needs for a handover. It
// reports whether the slot can go to heir.
func (n *Node) awaitMajority(ctx context.Context, id slot.ID, heir string, lapsed func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, n.forwarder.leaderTimeout())
	defer cancel()

	for {
		held := n.raft.isLeader()
		if id != slot.Default {
			held = n.mover.runner.Status(id).Phase == lease.Held && n.mover.runner.Word(heir, id).Able
		}
		if held || lapsed() || n.hasGone(ctx, heir) || !notify.Sleep(ctx, pollInterval) {
			return held
		}
	}
}

// hasGone reports whether the member with that id is stopping too, or has ceased to answer.
func (n *Node) hasGone(ctx context.Context, id string) bool {
	h, err := n.greet(ctx, n.entryOf(id))
	_, answered := n.book.lastAnswers()[id]
	return h.Stops || err != nil && !answered
}

// lastHeirs returns the ids of the other voting directors in the order in which they should get a slot, by their last
// hellos. It leaves out the absent ones, and those that would serve worse than the first: a proof would not make up for their
// faults. One that has not answered may have started since, and counts as the least fit.
func (n *Node) lastHeirs(id slot.ID, absent []string) (heirs []string) {
	answers, claims := n.book.lastAnswers(), map[string]helloGroup{}
	others, _ := n.raft.otherVoters()
	for _, s := range others {
		h, answered := answers[string(s.ID)]
		claim := helloGroup{Fitness: h.Fitness}
		if i := slices.IndexFunc(h.Groups, func(g helloGroup) bool { return g.Slot == id }); i >= 0 {
			claim = h.Groups[i]
		} else if !answered || id != slot.Default {
			claim = helloGroup{Fitness: Fitness{Class: lease.MaxClass}}
		}

		if e := n.raft.member(s); !e.Witness && !claim.Fitness.Barred && !slices.Contains(absent, e.ID) {
			claim.Told = nil // a stop takes the fitness of this moment
			heirs, claims[e.ID] = append(heirs, e.ID), claim
		}
	}

	slices.SortFunc(heirs, func(a, b string) int { return cmp.Or(claims[a].before(claims[b]), cmp.Compare(a, b)) })
	if worse := slices.IndexFunc(heirs, func(id string) bool { return claims[heirs[0]].Fitness.ServesBetter(claims[id].Fitness) }); worse >= 0 {
		heirs = heirs[:worse]
	}
	return heirs
}

// Leave does the first step of a stop in advance: this node hands over its leadership and its groups, and from now on is
// the last choice for them. The node keeps running. Leave may be called once the node has heard from a leader.
func (n *Node) Leave() {
	if n.raft.Load() == nil { // it has not started, and serves nothing
		n.leaving.Store(true)
		return
	}
	if !n.leaving.Load() {
		n.lending.awaitEnd()
	}
	n.leaving.Store(true)
	var groups sync.WaitGroup
	defer groups.Wait()
	groups.Go(func() {
		if err := n.mover.yield(n.work, moveRequest{}); err != nil {
			n.log.Info("this node is stopping while it still owns groups", "reason", err)
		}
	})
	n.leadership.leave()
}

// leave transfers leadership before this node stops, so that no election timeout has to
// expire. It waits for a transfer that is already under way.
func (l *leadership) leave() {
	ctx, cancel := context.WithTimeout(l.work, l.transferTimeout()+2*askTimeout)
	defer cancel()
	_, err := onLeader(ctx, l.base, func(ctx context.Context) (struct{}, error) {
		if l.loan().StandsIn {
			return struct{}{}, nil
		}
		voters := l.bestVoters(ctx, true)
		if len(voters) == 0 || !l.raft.isLeader() {
			return struct{}{}, nil
		}
		heir, _ := l.gate.choose(slot.Default, fittest(voters)) // it is open for a node that leaves
		return struct{}{}, l.transferTo(l.entryOf(heir), "the agent on "+l.cfg.Node+" "+lease.WasShuttingDown)
	})
	if err != nil && l.raft.isLeader() {
		l.log.Warn("the handover failed; this node stops anyway", "error", err)
	}
	if t := l.lease.Transfer(); t != nil && !l.raft.isLeader() {
		l.lease.AwaitTransfer(ctx, t)
	}
}
