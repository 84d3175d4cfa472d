package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
)

// slowly returns a Config.Proof that takes so long.
func (p *prover) slowly(takes time.Duration) func(context.Context, string, slot.Set) error {
	return func(ctx context.Context, heir string, slots slot.Set) error {
		notify.Sleep(ctx, takes)
		return p.proof(ctx, heir, slots)
	}
}

// An older leader takes the vote after one request, and a group that has stayed would then have no owner for a lease.
func TestGroupsYieldToTheOnlyRequestOfAnOlderLeader(t *testing.T) {
	const proofTime = 3 * yieldPatience
	for name, deaf := range map[string]bool{"a slow proof": false, "no proof": true} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				e, p := newEstate(t), &prover{}
				_, nodes := three(t, func(c *Config) { c.Proof = p.slowly(proofTime); e.give(c) })
				leader, followers := leaderOf(nodes...)
				owner := followers[0]
				e.move("a", leader, owner)
				e.change("a", func(g *Group) { g.Fitness = patient }, owner)
				if deaf {
					p.deafen(nodes...)
				}
				time.Sleep(10 * settledInterval)

				began := time.Now()
				_, err := leader.mover.request(t.Context(), leader.entryOf(owner.ID()), methodYieldGroups, moveRequest{Why: "a removal"})
				took := time.Since(began)

				heir, _ := e.watches["a"].held()
				if err != nil || heir == "" || heir == owner.cfg.Node || took < proofTime || deaf != (took >= singleYieldPatience) {
					t.Errorf("%q owns the group after %v: %v", heir, took, err)
				}
			})
		})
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

// While a swap of votes waits at the gate, six vote, and no further member gets a vote.
func TestAFailoverToANonVoterDoesNotWaitForASwap(t *testing.T) {
	for _, group := range []string{"default", "b"} {
		t.Run(group, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				b, e, p, c := newBed(t, 3), newEstate(t), &prover{}, &clinic{fitness: map[string]Fitness{}}
				var nodes []*running
				var drained sync.Map
				for i, expect := range []int{3, 3, 3, 0, 0, 0, 0} {
					cfg := b.config(i+1, expect)
					e.give(&cfg)
					cfg.Profile.Commit, cfg.lostAfter = 500*time.Millisecond, time.Hour
					cfg.Proof = p.proof
					ownerOf(&cfg).fitness = c.of(cfg.Node)
					cfg.Drained = func(name string) bool { _, ok := drained.Load(name); return ok }
					nodes = append(nodes, b.run(cfg))
				}
				voters, _ := awaitSeats(t, nodes, 5, 7)
				leader, followers := leaderOf(voters...)
				owner := followers[0]
				e.move("b", leader, leader)
				e.move("a", leader, owner)
				e.change("a", func(g *Group) { g.Fitness = patient }, owner)

				p.deafen(nodes...)
				drained.Store(owner.cfg.Node, true)
				time.Sleep(4 * idleAfter)
				spare := slices.IndexFunc(nodes, func(r *running) bool { s, _ := leader.raft.server(r.ID()); return s.Suffrage != raft.Voter })
				fit, others := nodes[spare], slices.Delete(slices.Clone(nodes), spare, spare+1)
				if name, _ := e.watches["a"].held(); name != owner.cfg.Node {
					t.Fatalf("%q owns the group a before the fault", name)
				}

				tookOver := fit.raft.isLeader
				if group == "default" {
					c.give(impatient, others...)
				} else {
					e.change(group, func(g *Group) { g.Fitness = impatient }, others...)
					tookOver = func() bool { name, _ := e.watches[group].held(); return name == fit.cfg.Node }
				}
				eventually(t, "the takeover by "+fit.cfg.Node, tookOver, nodes...)
			})
		})
	}
}
