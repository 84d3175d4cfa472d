package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

const (
	lostAfter  = 10 * time.Second // of silence, at least; an agent restarts sooner
	swapDelay  = 3 * time.Second  // for a swap that can wait: directors notice a shared fault at different times
	swapExpiry = 5 * time.Minute  // after which a node forgets a swap
)

// A seating carries out the changes of voters that seats.next chooses. Only the leader loop calls its
// methods, except for answerSwap.
type seating struct {
	*base
	members *membership
	last    atomic.Pointer[notedSwap]

	silent  map[string]time.Time // by id: when this leader first missed a member's answer
	waiting time.Time            // since when a swap that can wait has been due; zero: none is
}

type notedSwap struct {
	swap
	at time.Time
}

// lastSwap returns the newest swap that this node knows of, or the zero value.
func (s *seating) lastSwap() swap {
	if last := s.last.Load(); last != nil && time.Since(last.at) < swapExpiry {
		return last.swap
	}
	return swap{}
}

// answerSwap serves methodSwap.
func (s *seating) answerSwap(body []byte) error {
	noted := notedSwap{at: time.Now()}
	if err := json.Unmarshal(body, &noted.swap); err != nil {
		return err
	}
	if noted.Seats < WantedVoters {
		return fmt.Errorf("%w: a swap among %d voters: must be at least %d", ErrRefused, noted.Seats, WantedVoters)
	}
	s.last.Store(&noted)
	return nil
}

// follow forgets what this node has observed as the leader.
func (s *seating) follow() { s.silent, s.waiting = nil, time.Time{} }

// observe returns the members as the last round of hellos has found them.
func (s *seating) observe() seats {
	var all seats
	answers, silent, now := s.book.lastAnswers(), map[string]time.Time{}, time.Now()
	for _, server := range s.raft.servers() {
		m := seat{entry: s.raft.member(server), voter: server.Suffrage == raft.Voter}
		if h, ok := answers[m.ID]; m.ID == s.id {
			m.leads, m.answers, m.fitness = true, true, s.fitness()
		} else if ok {
			m.answers, m.fitness = true, cmp.Or(h.Told, &h.Fitness).Bounded()
		} else {
			silent[m.ID] = cmp.Or(s.silent[m.ID], now)
			m.silent = now.Sub(silent[m.ID])
		}
		all = append(all, m)
	}
	s.silent = silent
	return all
}

// adjust makes the next change of the voters, if one is due.
func (s *seating) adjust(ctx context.Context) {
	if s.members.refuseThird() != "" {
		return
	}
	all := s.observe()
	for range all { // each round but the last rules out one member
		next := all.next(s.lastSwap(), s.cfg.lostAfter)
		var err error
		switch {
		case s.waits(next):
		case next.demote.ID != "":
			err = s.demote(ctx, next.demote)
		case next.promote.ID == "":
		case s.ready(ctx, next.promote):
			err = s.promote(ctx, next.promote, next.why)
		default:
			all[slices.IndexFunc(all, func(m seat) bool { return m.ID == next.promote.ID })].behind = true
			continue
		}
		if err != nil {
			s.log.Warn("the voters could not be changed; the leader tries again", "error", err)
		}
		return
	}
}

// waits reports whether next can wait, and has not been due for swapDelay yet.
func (s *seating) waits(next reseating) bool {
	if !next.canWait {
		s.waiting = time.Time{}
		return false
	}
	s.waiting = cmp.Or(s.waiting, time.Now())
	return time.Since(s.waiting) < swapDelay
}

// ready reports whether the non-voter e follows this leader and has caught up. Its vote may be needed to commit its
// own promotion.
func (s *seating) ready(ctx context.Context, e entry) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	h, err := s.requests.hello(ctx, e.ID, e.Address)
	// A node below the level must have joined just before the level was raised.
	return err == nil && h.Leader != nil && h.Leader.ID == s.id && s.raft.caughtUp(h.LastIndex) && h.Level >= s.cfg.MinLevel()
}

// giveVote makes the non-voter e a voter, so that it can lead. Errors match ErrRefused, ErrUnknown or errAgain.
func (s *seating) giveVote(ctx context.Context, e entry, why string) error {
	if reason := s.members.refuseThird(); reason != "" {
		return fmt.Errorf("%w: %s", ErrRefused, reason)
	}
	if !s.ready(ctx, e) {
		return fmt.Errorf("%w: %s has not caught up yet", ErrRefused, e.Name)
	}
	if err := s.finishSwap(ctx); err != nil {
		return err
	}
	return s.promote(ctx, e, why)
}

// promote makes e a voter. If no seat is empty, another voter then gives up its vote, for the reason why.
func (s *seating) promote(ctx context.Context, e entry, why string) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout+lease.SoleLease)
	defer cancel()
	server, ok := s.raft.server(e.ID)
	if !ok {
		return NotFound(e.Name)
	}
	if voters := s.observe().voters(); len(voters) >= WantedVoters {
		s.announce(ctx, swap{In: e.ID, Seats: len(voters), Why: why}, append(voters, seat{entry: e, answers: true}))
	}
	if err := s.members.changeVoters(ctx, func(r *raft.Raft) raft.IndexFuture {
		return r.AddVoter(server.ID, server.Address, 0, changeTimeout)
	}); err != nil {
		return fmt.Errorf("promote %s: %w", e.Name, err)
	}
	s.log.Info("promoted to voter", "node", e.Name, "id", e.ID)
	return s.finishSwap(ctx)
}

// announce tells the possible successors of a swap. Otherwise a new leader could not tell half a swap from a
// cluster that has always had one more voter, and would keep them all.
func (s *seating) announce(ctx context.Context, next swap, to seats) {
	s.last.Store(&notedSwap{next, time.Now()})
	body, err := json.Marshal(next)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var sent sync.WaitGroup
	for _, m := range to.where(func(m seat) bool { return m.answers && !m.leads }) {
		sent.Go(func() { _, _ = s.requests.Do(ctx, m.ID, m.Address, peer.Request{Method: methodSwap, Body: body}) })
	}
	sent.Wait()
}

// finishSwap demotes a voter if a swap is half done.
func (s *seating) finishSwap(ctx context.Context) error {
	if out := s.observe().next(s.lastSwap(), s.cfg.lostAfter).demote; out.ID != "" {
		return s.demote(ctx, out)
	}
	return nil
}

// demote makes e a non-voter, which ends a swap.
func (s *seating) demote(ctx context.Context, e entry) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	last, name := s.lastSwap(), s.raft.name(e.ID)
	err := s.members.checkQuorum(ctx, raft.ServerID(e.ID))
	if err == nil {
		err = s.members.changeVoters(ctx, func(r *raft.Raft) raft.IndexFuture {
			return r.DemoteVoter(raft.ServerID(e.ID), 0, changeTimeout)
		})
	}
	if err != nil {
		return fmt.Errorf("demote %s: %w", name, err)
	}
	s.last.Store(nil)
	s.log.Info("demoted to non-voter", "node", name, "id", e.ID, "reason", last.Why)
	if e.ID != last.In {
		s.cfg.OnSwap(s.raft.name(last.In), name, last.Why)
	}
	return nil
}
