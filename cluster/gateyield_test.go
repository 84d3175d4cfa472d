package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// slowly returns a Config.Proof that takes so long.
func (p *prover) slowly(takes time.Duration) func(context.Context, string, slot.Set) error {
	return func(ctx context.Context, heir string, slots slot.Set) error {
		notify.Sleep(ctx, takes)
		return p.proof(ctx, heir, slots)
	}
}

// The heir of the group a is less fit than its owner, so a would return while b waits.
func TestARemovalMovesAllGroupsTogether(t *testing.T) {
	for name, deaf := range map[string]bool{"slow proofs": false, "one heir is deaf": true} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				b, e, p := newBed(t, 3), newEstate(t), &prover{}
				var nodes []*running
				for i, expect := range []int{3, 3, 3, 0} {
					cfg := b.config(i+1, expect)
					e.give(&cfg)
					cfg.Proof = p.slowly(2 * time.Second)
					nodes = append(nodes, b.run(cfg))
				}
				voters, _ := awaitSeats(t, nodes, 4, 4)
				leader, followers := leaderOf(voters...)
				owner := followers[0]

				for i, group := range []string{"a", "b"} {
					e.move(group, leader, owner)
					e.change(group, func(g *Group) { g.Fitness, g.Rank = patient, 2 }, owner)
					e.change(group, func(g *Group) { g.Fitness = Fitness{Patient: true, Class: 1} }, followers[1+i])
					e.change(group, func(g *Group) { g.Usable = false }, leader, followers[2-i])
				}
				wantMoves := 1
				if deaf {
					wantMoves = 0
					p.deafen(followers[2])
				}
				time.Sleep(10 * settledInterval)

				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				before := e.watches["a"].count()
				err := leader.RemoveMember(ctx, owner.cfg.Node)
				if moves := e.watches["a"].count() - before; moves != wantMoves || errors.Is(err, ErrRefused) != deaf {
					t.Errorf("the group has moved %d times: %v", moves, err)
				}

				if err == nil {
					if <-owner.done; errors.Is(owner.err, ErrRemoved) {
						owner.err = nil
					}
				}
			})
		})
	}
}

// A stuckSwap is seven directors, in which a swap of votes waits at the gate of the group a. Six then vote, and no further
// member gets a vote. The leader owns the group b.
type stuckSwap struct {
	*estate
	clinic               *clinic
	drained              sync.Map
	leader, owner, spare *running
	nodes, others        []*running // with and without spare
}

func newStuckSwap(t *testing.T) *stuckSwap {
	s := &stuckSwap{estate: newEstate(t), clinic: &clinic{fitness: map[string]Fitness{}}}
	b, p := newBed(t, 3), &prover{}
	for i, expect := range []int{3, 3, 3, 0, 0, 0, 0} {
		cfg := b.config(i+1, expect)
		s.give(&cfg)
		cfg.Profile.Commit, cfg.lostAfter = 500*time.Millisecond, time.Hour
		cfg.Proof = p.proof
		ownerOf(&cfg).fitness = s.clinic.of(cfg.Node)
		cfg.Drained = func(name string) bool { _, ok := s.drained.Load(name); return ok }
		s.nodes = append(s.nodes, b.run(cfg))
	}

	voters, _ := awaitSeats(t, s.nodes, 5, 7)
	leader, followers := leaderOf(voters...)
	s.leader, s.owner = leader, followers[0]
	s.move("b", leader, leader)
	s.move("a", leader, s.owner)
	s.change("a", func(g *Group) { g.Fitness = patient }, s.owner)

	p.deafen(s.nodes...)
	s.drained.Store(s.owner.cfg.Node, true)
	time.Sleep(4 * idleAfter)
	if !s.owns(s.owner, "a") {
		t.Fatal("the group a has not waited at the gate")
	}

	spare := slices.IndexFunc(s.nodes, func(r *running) bool { one, _ := leader.raft.server(r.ID()); return one.Suffrage != raft.Voter })
	s.spare, s.others = s.nodes[spare], slices.Delete(slices.Clone(s.nodes), spare, spare+1)
	return s
}

func (s *stuckSwap) owns(r *running, group string) bool {
	name, _ := s.watches[group].held()
	return name == r.cfg.Node
}

func TestAFailoverToANonVoterDoesNotWaitForASwap(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStuckSwap(t)
		s.clinic.give(impatient, s.others...)
		eventually(t, "the takeover by "+s.spare.cfg.Node, s.spare.raft.isLeader, s.nodes...)
	})
}

func TestAGroupsFailoverToANonVoterDoesNotWaitForASwap(t *testing.T) {
	for name, prepare := range map[string]func(*stuckSwap){
		"alone":              func(*stuckSwap) {},
		"of a drained owner": func(s *stuckSwap) { s.drained.Store(s.leader.cfg.Node, true) },
		"whose heir is in line for the other group too": func(s *stuckSwap) {
			s.change("a", func(g *Group) { g.Fitness.Class = 2 }, s.owner)
			s.change("a", func(g *Group) { g.Rank = 1 }, s.spare)
			time.Sleep(5 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				s := newStuckSwap(t)
				prepare(s)
				s.change("b", func(g *Group) { g.Fitness = impatient }, s.others...)
				eventually(t, "the takeover by "+s.spare.cfg.Node, func() bool { return s.owns(s.spare, "b") }, s.nodes...)
			})
		})
	}
}

func TestAFaultThatCostsNoClientOpensNoGate(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStuckSwap(t)
		s.change("b", func(g *Group) { g.Fitness = Fitness{Class: 1} }, s.others...)
		s.change("b", func(g *Group) { g.Fitness.Patient = true }, s.leader)

		time.Sleep(20 * time.Second)
		if !s.owns(s.owner, "a") {
			t.Error("the group a has moved without a proof")
		}
	})
}

// The non-voter is needed for the drained group a, while b is between two voters.
func TestAGroupThatIsMovingNeedsNoVote(t *testing.T) {
	director := func(id string, voter bool, groups ...helloGroup) (s seat) {
		s.ID, s.voter, s.answers, s.groups = id, voter, true, groups
		return s
	}
	a, b := helloGroup{Name: "a", Usable: true}, helloGroup{Name: "b", Usable: true}
	drained := helloGroup{Name: "a", Usable: true, Owns: true, Fitness: Fitness{Class: 2}}

	for class, want := range map[int]bool{0: false, impatient.Class: true} {
		ofVoter := b
		ofVoter.Fitness.Class = class
		all := seats{director("1", true, drained), director("2", true, ofVoter), director("6", false, a, b)}
		all.weighGroups()
		if got := all.faultNeedsVote(true); got != want {
			t.Errorf("the voter has the class %d for b, and a failover needs a vote: %t", class, got)
		}
	}
}
