package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A prover stands for the agents, which ask each other for proofs.
type prover struct {
	mu      sync.Mutex
	lacking map[string]bool // by id
	asked   int
}

func (p *prover) proof(_ context.Context, heir string, _ slot.Set) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asked++
	if p.lacking[heir] {
		return errors.New("it is deaf")
	}
	return nil
}

// deafen makes the proofs of these nodes fail, and those of all others pass.
func (p *prover) deafen(nodes ...*running) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lacking = map[string]bool{}
	for _, r := range nodes {
		p.lacking[r.ID()] = true
	}
}

func (p *prover) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.asked
}

func (c *clinic) give(f Fitness, nodes ...*running) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range nodes {
		c.fitness[r.cfg.Node] = f
	}
}

var (
	patient        = Fitness{Patient: true}
	patientDrained = Fitness{Patient: true, Class: 2, Reasons: []string{"drained"}}
	impatient      = Fitness{Class: 16, Reasons: []string{"its program is dead"}}
)

// gated is examined with a gate. The leader is patient, and both followers are deaf.
func gated(t *testing.T) (*prover, *clinic, *watch, []*running) {
	p := &prover{}
	c, w, nodes := examined(t, func(cfg *Config) { cfg.Proof, cfg.Failback = p.proof, leaderInterval })
	p.deafen(nodes[1:]...)
	c.give(patient, nodes[0])
	learned(t, nodes[0], nodes[1:]...)
	time.Sleep(2 * settledInterval)
	return p, c, w, nodes
}

func (w *watch) mustHaveHad(t *testing.T, nodes ...*running) {
	t.Helper()
	var want []string
	for _, r := range nodes {
		want = append(want, r.cfg.Node)
	}
	if got := w.holders(); !slices.Equal(got, want) {
		t.Fatalf("the lease went to %v, want %v", got, want)
	}
}

func TestRequestsWaitAtTheGate(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		p, c, w, nodes := gated(t)
		leader, heir, other := nodes[0], nodes[1], nodes[2]
		for name, request := range map[string]func(context.Context) error{
			"transfer":        func(ctx context.Context) error { return other.Transfer(ctx, heir.cfg.Node) },
			"transfer to any": func(ctx context.Context) error { return leader.Transfer(ctx, "") },
			"removal":         func(ctx context.Context) error { return other.RemoveMember(ctx, leader.cfg.Node) },
		} {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			began, err := time.Now(), request(ctx)
			cancel()
			if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "may lack connections: it is deaf") || time.Since(began) < 18*time.Second {
				t.Fatalf("%s: %v after %v", name, err, time.Since(began))
			}
		}
		w.mustHaveHad(t, leader)

		time.AfterFunc(15*time.Second, func() { p.deafen() })
		if err := other.Transfer(t.Context(), heir.cfg.Node); err != nil {
			t.Fatal(err)
		}

		// Each move needs a proof of its own, however soon it follows.
		c.give(patient, nodes...)
		for _, to := range []*running{leader, heir, leader} {
			before := p.count()
			if err := other.Transfer(t.Context(), to.cfg.Node); err != nil || p.count() != before+1 {
				t.Fatalf("the transfer to %s: %v, with %d proofs", to.cfg.Node, err, p.count()-before)
			}
		}
	})
}

func TestADrainGoesToTheBestThatPasses(t *testing.T) {
	for name, passes := range map[string]int{"the best": 1, "the other": 2} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				p, c, w, nodes := gated(t)
				c.give(Fitness{Patient: true, Preference: 90}, nodes[0])
				c.prefer(nodes[1], 70)
				learned(t, nodes[0], nodes[1:]...)
				if passes == 1 {
					p.deafen()
				}
				c.give(patientDrained, nodes[0])

				if passes == 2 {
					time.Sleep(time.Minute)
					w.mustHaveHad(t, nodes[0])
					if why := nodes[0].State().MoveWaits; !strings.Contains(why, "it is deaf") {
						t.Errorf("the owner says that it waits because %q", why)
					}
					p.deafen(nodes[1])
				}
				awaitHolder(t, w, nodes[0].cfg.Node, nodes)
				if got := w.holders()[1]; got != nodes[passes].cfg.Node {
					t.Errorf("the lease went to %s, want %s", got, nodes[passes].cfg.Node)
				}
			})
		})
	}
}

// TestAFaultDoesNotWaitAtTheGate also has a transfer and a stop waiting there.
func TestAFaultDoesNotWaitAtTheGate(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, c, w, nodes := gated(t)
		var waits sync.WaitGroup
		defer waits.Wait()
		waits.Go(func() { _ = nodes[1].Transfer(t.Context(), "") })
		waits.Go(func() { nodes[0].AwaitHeirs(t.Context()) })
		time.Sleep(2 * time.Second)

		began := time.Now()
		c.give(impatient, nodes[0])
		awaitHolder(t, w, nodes[0].cfg.Node, nodes)
		if waits.Wait(); time.Since(began) > 2*time.Second {
			t.Errorf("the move, the transfer and the stop took %v", time.Since(began))
		}
	})
}

func TestAFailbackIsPostponedAtTheGate(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		p, c, w, nodes := gated(t)
		c.prefer(nodes[2], 70)
		time.Sleep(time.Minute)
		w.mustHaveHad(t, nodes[0])
		eventually(t, "the reason", func() bool { return strings.Contains(nodes[0].State().Failback.Obstacle, "it is deaf") }, nodes...)
		if f := nodes[0].State().Failback; f.Failures != 0 {
			t.Errorf("the wait counts as a failure: %+v", f)
		}

		p.deafen()
		awaitHolder(t, w, nodes[0].cfg.Node, nodes)
		w.mustHaveHad(t, nodes[0], nodes[2])
	})
}

func TestAStopAtTheGate(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		prepare     func(p *prover, followers []*running)
		least, most time.Duration
	}{
		"ready":    {func(p *prover, _ []*running) { p.deafen() }, 0, s / 10},
		"late":     {func(p *prover, _ []*running) { time.AfterFunc(5*s, func() { p.deafen() }) }, 5 * s, 6 * s},
		"never":    {func(*prover, []*running) {}, stopPatience, stopPatience + s/10},
		"together": {func(_ *prover, f []*running) { f[0].AwaitHeirs(f[0].work); f[1].AwaitHeirs(f[1].work) }, 0, s / 10},
		"alone":    {func(_ *prover, f []*running) { f[0].kill(); f[1].kill(); time.Sleep(3 * s) }, 0, 2*startTime + s/2},
	} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				p, _, _, nodes := gated(t)
				c.prepare(p, nodes[1:])

				began := time.Now()
				nodes[0].AwaitHeirs(t.Context())
				if took := time.Since(began); took < c.least || took > c.most {
					t.Errorf("it waited for %v, want %v to %v", took, c.least, c.most)
				}
			})
		})
	}
}

func TestAStopGoesToTheHeirThatHasPassed(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		p, c, w, nodes := gated(t)
		c.give(Fitness{Patient: true, Preference: 90}, nodes[0])
		c.prefer(nodes[1], 70)
		time.Sleep(2 * settledInterval)
		p.deafen(nodes[1])

		nodes[0].AwaitHeirs(t.Context())
		nodes[0].Leave()
		awaitHolder(t, w, nodes[0].cfg.Node, nodes)
		if got := w.holders()[1]; got != nodes[2].cfg.Node {
			t.Errorf("the lease went to %s, which is deaf", got)
		}
	})
}

func TestGroupsWaitAtTheGate(t *testing.T) {
	for name, begin := range map[string]func(e *estate, d1, d2 *running){
		"transfer": func(e *estate, _, d2 *running) { _ = d2.TransferGroup(e.t.Context(), "a", "d2") },
		"removal":  func(e *estate, _, d2 *running) { _ = d2.RemoveMember(e.t.Context(), "d1") },
		"drain":    func(e *estate, d1, _ *running) { e.change("a", func(g *Group) { g.Fitness = patientDrained }, d1) },
		"stop":     func(e *estate, d1, _ *running) { d1.AwaitHeirs(e.t.Context()); d1.Leave() },
		"failback": func(e *estate, d1, d2 *running) {
			e.change("a", func(g *Group) { g.Rank = 2 }, d2)
			e.change("a", func(g *Group) { g.Failback = 100 * time.Millisecond }, d1, d2)
		},
	} {
		for _, faults := range []bool{false, true} {
			t.Run(name+map[bool]string{true: ", then a fault"}[faults], func(t *testing.T) {
				onFakeClock(t, func(t *testing.T) {
					e, p := newEstate(t), &prover{}
					_, nodes := three(t, func(c *Config) { c.Witness, c.Proof = c.Node == "d3", p.proof; e.give(c) })
					d1, d2 := nodes[0], nodes[1]
					e.move("a", d2, d1)
					e.change("a", func(g *Group) { g.Fitness = patient }, d1)
					p.deafen(d2)
					time.Sleep(settledInterval)

					var moving sync.WaitGroup
					defer moving.Wait()
					moving.Go(func() { begin(e, d1, d2) })
					time.Sleep(7 * time.Second)
					if owner, _ := e.watches["a"].held(); owner != "d1" || p.count() == 0 {
						t.Fatalf("%q owns the group after %d inquiries", owner, p.count())
					}

					if faults {
						e.change("a", func(g *Group) { g.Fitness = impatient }, d1)
					} else {
						p.deafen()
					}
					time.Sleep(2 * time.Second)
					if owner, _ := e.watches["a"].held(); owner != "d2" {
						t.Errorf("%q still owns the group", owner)
					}
					if name == "removal" {
						if <-d1.done; errors.Is(d1.err, ErrRemoved) {
							d1.err = nil
						}
					}
				})
			})
		}
	}
}

func TestAStopPassesOverNoFitterHeir(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		p, c, w, nodes := gated(t)
		c.give(impatient, nodes[2])
		time.Sleep(2 * settledInterval)
		p.deafen(nodes[1])
		time.AfterFunc(3*time.Second, func() { p.deafen() })

		began := time.Now()
		if nodes[0].AwaitHeirs(t.Context()); time.Since(began) < 3*time.Second {
			t.Errorf("it has waited for %v", time.Since(began))
		}
		nodes[0].Leave()
		awaitHolder(t, w, nodes[0].cfg.Node, nodes)
		w.mustHaveHad(t, nodes[0], nodes[1])
	})
}

func TestAStopWaitsForAPeerThatStarts(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		p, c := &prover{}, &clinic{fitness: map[string]Fitness{}}
		b, w, nodes := leased(t, func(cfg *Config) { cfg.Proof, ownerOf(cfg).fitness = p.proof, c.of(cfg.Node) })
		c.give(patient, nodes[0])
		c.give(Fitness{Barred: true}, nodes[2])
		nodes[1].kill()
		time.Sleep(time.Minute)

		var stop sync.WaitGroup
		stop.Go(func() { nodes[0].AwaitHeirs(t.Context()) })
		time.Sleep(startTime * 3 / 4)
		b.run(nodes[1].cfg)
		if stop.Wait(); p.count() == 0 {
			t.Errorf("the stop has gone ahead without a proof; the lease went to %v", w.holders())
		}
	})
}

func TestAStopOutlastsALapse(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, c, _, nodes := gated(t)
		time.AfterFunc(time.Second, func() { c.give(Fitness{}, nodes[0]) })
		time.AfterFunc(time.Second+lapseTime/2, func() { c.give(patient, nodes[0]) })

		began := time.Now()
		if nodes[0].AwaitHeirs(t.Context()); time.Since(began) < stopPatience {
			t.Errorf("it has waited for %v", time.Since(began))
		}
	})
}

// TestAStopTakesADrainedHeirThatHasPassed: the other one is fitter, but is still copying.
func TestAStopTakesADrainedHeirThatHasPassed(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		p, c, w, nodes := gated(t)
		c.give(Fitness{Class: 1}, nodes[1])
		c.give(patientDrained, nodes[2])
		time.Sleep(2 * settledInterval)
		p.deafen(nodes[1])

		nodes[0].AwaitHeirs(t.Context())
		nodes[0].Leave()
		awaitHolder(t, w, nodes[0].cfg.Node, nodes)
		w.mustHaveHad(t, nodes[0], nodes[2])
	})
}

func TestAStopDoesNotWaitForAnHeirThatStopsAfterItsProof(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		e := newEstate(t)
		var nodes []*running
		_, nodes = three(t, func(c *Config) {
			c.Witness = c.Node == "d3"
			c.Proof = func(context.Context, string, slot.Set) error { nodes[1].stop(); time.Sleep(time.Second); return nil }
			e.give(c)
		})
		e.move("a", nodes[1], nodes[0])
		e.change("a", func(g *Group) { g.Fitness = patient }, nodes[0])
		time.Sleep(settledInterval)

		began := time.Now()
		if nodes[0].AwaitHeirs(t.Context()); time.Since(began) > 3*time.Second {
			t.Errorf("it has waited for %v", time.Since(began))
		}
	})
}

// TestAPostponedFailbackDoesNotTakeTheHeirOfAStop has a stop that goes on for a while after the proof, as for another group.
func TestAPostponedFailbackDoesNotTakeTheHeirOfAStop(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		p, c, w, nodes := gated(t)
		c.prefer(nodes[1], 70)
		p.deafen(nodes[1])
		eventually(t, "a postponed failback", func() bool { return strings.Contains(nodes[0].State().Failback.Obstacle, "it is deaf") }, nodes...)

		nodes[0].AwaitHeirs(t.Context())
		time.Sleep(2 * idleInterval)
		nodes[0].Leave()
		awaitHolder(t, w, nodes[0].cfg.Node, nodes)
		w.mustHaveHad(t, nodes[0], nodes[2])
	})
}

func TestAStopTakesNoHeirThatHasFailedAsTheOwner(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		p, c, w, nodes := gated(t)
		c.give(Fitness{Failed: &lease.Failure{Fitness: impatient, Recent: true}}, nodes[2])
		time.Sleep(2 * settledInterval)
		p.deafen(nodes[1])
		time.AfterFunc(3*time.Second, func() { p.deafen() })

		nodes[0].AwaitHeirs(t.Context())
		nodes[0].Leave()
		awaitHolder(t, w, nodes[0].cfg.Node, nodes)
		w.mustHaveHad(t, nodes[0], nodes[1])
	})
}

// TestAStopAsksTheNextHeirWhenTheFirstHasGone: d2 passes, but stops before it can get the lease. d3 is still copying.
func TestAStopAsksTheNextHeirWhenTheFirstHasGone(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		e, p := newEstate(t), &prover{}
		_, nodes := three(t, func(c *Config) { c.Proof = p.proof; e.give(c) })
		e.move("a", nodes[1], nodes[0])
		e.change("a", func(g *Group) { g.Rank, g.Usable = 1, false }, nodes[1])
		e.change("a", func(g *Group) { g.Fitness = patient }, nodes[0])
		p.deafen(nodes[2])
		time.Sleep(2 * settledInterval)
		time.AfterFunc(lapseTime/2, func() { nodes[1].AwaitHeirs(t.Context()) })

		const copying = 5 * time.Second
		time.AfterFunc(copying, func() { p.deafen() })
		began := time.Now()
		nodes[0].AwaitHeirs(t.Context())
		if took := time.Since(began); took < copying || took >= stopPatience {
			t.Errorf("it has waited for %v", took)
		}
	})
}

// TestAStopOutlastsALapseAfterTheProof has an heir that has passed, but cannot get the lease yet.
func TestAStopOutlastsALapseAfterTheProof(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		e, p := newEstate(t), &prover{}
		_, nodes := three(t, func(c *Config) { c.Witness, c.Proof = c.Node == "d3", p.proof; e.give(c) })
		d1, d2 := nodes[0], nodes[1]
		e.move("a", d2, d1)
		e.change("a", func(g *Group) { g.Fitness = patient }, d1)
		e.change("a", func(g *Group) { g.Usable = false }, d2)
		time.Sleep(2 * settledInterval)

		var steps sync.WaitGroup
		defer steps.Wait()
		steps.Go(func() {
			time.Sleep(lapseTime / 2)
			e.change("a", func(g *Group) { g.Fitness = Fitness{} }, d1)
			time.Sleep(lapseTime / 2)
			e.change("a", func(g *Group) { g.Fitness = patient }, d1)
			time.Sleep(lapseTime / 2)
			e.change("a", func(g *Group) { g.Usable = true }, d2)
		})
		d1.AwaitHeirs(t.Context())
		if !d1.mover.runner.Word(d2.ID(), 1).Able {
			t.Errorf("the stop goes ahead after %d proofs, although the heir is not able", p.count())
		}
	})
}

// TestAFaultDoesNotWaitForTheGateOfAnotherOwner has a leader that is removing the owner of a group.
func TestAFaultDoesNotWaitForTheGateOfAnotherOwner(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		e, p := newEstate(t), &prover{}
		_, nodes := three(t, func(c *Config) { c.Proof = p.proof; e.give(c) })
		leader, followers := leaderOf(nodes...)
		owner := followers[0]
		e.move("a", leader, owner)
		e.change("a", func(g *Group) { g.Fitness = patient }, owner)
		p.deafen(nodes...)
		time.Sleep(settledInterval)

		var removal sync.WaitGroup
		defer removal.Wait()
		removal.Go(func() { _ = leader.RemoveMember(t.Context(), owner.cfg.Node) })
		eventually(t, "the first proof", func() bool { return p.count() > 0 }, nodes...)

		// The handover for a fault runs on the same loop as these tasks.
		for range 20 {
			time.Sleep(leaderInterval * 3 / 2)
			began := time.Now()
			_, err := onLeader(t.Context(), leader.base, func(context.Context) (any, error) { return nil, nil })
			if took := time.Since(began); err != nil || took > leaderInterval/2 {
				t.Fatalf("the leader's loop was busy for %v: %v", took, err)
			}
		}
	})
}

// TestAVoteWaitsAtTheGate has a drained voter that owns a group, and proofs that outlast a round of the leader.
func TestAVoteWaitsAtTheGate(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, e, p := newBed(t, 3), newEstate(t), &prover{}
		var nodes []*running
		var drained, demoted sync.Map
		for i, expect := range []int{3, 3, 3, 0, 0, 0} {
			cfg := b.config(i+1, expect)
			e.give(&cfg)
			cfg.Profile.Commit, cfg.lostAfter = 500*time.Millisecond, time.Hour
			cfg.Proof = func(ctx context.Context, heir string, slots slot.Set) error {
				time.Sleep(2 * yieldPatience)
				return p.proof(ctx, heir, slots)
			}
			cfg.Drained = func(name string) bool { _, ok := drained.Load(name); return ok }
			cfg.OnSwap = func(_, out, _ string) { demoted.Store(out, true) }
			nodes = append(nodes, b.run(cfg))
		}
		voters, _ := awaitSeats(t, nodes, 5, 6)
		leader, followers := leaderOf(voters...)
		owner := followers[0]
		for _, group := range []string{"a", "b"} {
			e.move(group, leader, owner)
			e.change(group, func(g *Group) { g.Fitness = patient }, owner)
		}

		p.deafen(nodes...)
		drained.Store(owner.cfg.Node, true)
		time.Sleep(4 * idleAfter)
		if name, _ := e.watches["a"].held(); name != owner.cfg.Node || p.count() == 0 {
			t.Fatalf("%q owns the group after %d inquiries", name, p.count())
		}

		p.deafen()
		eventually(t, "a report of the swap", func() bool { _, ok := demoted.Load(owner.cfg.Node); return ok }, nodes...)
	})
}

// TestARemovalFindsASlowProof has a silent voter, for which the leader waits before each attempt.
func TestARemovalFindsASlowProof(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, e := newBed(t, 3), newEstate(t)
		var nodes []*running
		for i, expect := range []int{3, 3, 3, 0, 0} {
			cfg := b.config(i+1, expect)
			e.give(&cfg)
			cfg.Proof = func(context.Context, string, slot.Set) error { time.Sleep(2 * yieldPatience); return nil }
			nodes = append(nodes, b.run(cfg))
		}
		voters, _ := awaitSeats(t, nodes, 5, 5)
		leader, followers := leaderOf(voters...)
		owner := followers[0]
		e.move("a", leader, owner)
		e.change("a", func(g *Group) { g.Fitness = patient }, owner)
		leader.silent.Store(new(followers[1].ID()))
		followers[1].cut()
		time.Sleep(10 * settledInterval)

		if err := leader.RemoveMember(t.Context(), owner.cfg.Node); err != nil {
			t.Fatal(err)
		}
		if <-owner.done; errors.Is(owner.err, ErrRemoved) {
			owner.err = nil
		}
	})
}

// Only an owner is patient, and the runner's view of a group may be older than its lease.
func TestAGroupThatHasJustArrivedPassesTheGate(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		e, p := newEstate(t), &prover{}
		owns := func(node string) bool { name, _ := e.watches["a"].held(); return name == node }
		_, nodes := three(t, func(c *Config) {
			c.Proof = p.proof
			e.give(c)
			node, groups := c.Node, c.Groups
			c.Groups = func() []Group {
				list := slices.Clone(groups())
				list[0].Fitness.Patient = owns(node)
				return list
			}
		})
		first, second, deaf := nodes[0], nodes[1], nodes[2]
		e.move("a", first, first)
		p.deafen(deaf)

		var moves sync.WaitGroup
		defer moves.Wait()
		moves.Go(func() { _ = first.TransferGroup(t.Context(), "a", second.cfg.Node) })
		for end := time.Now().Add(time.Minute); !owns(second.cfg.Node) && time.Now().Before(end); {
			time.Sleep(100 * time.Microsecond)
		}

		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		err := second.TransferGroup(ctx, "a", deaf.cfg.Node)
		if err == nil || !strings.Contains(err.Error(), "it is deaf") || !owns(second.cfg.Node) {
			t.Errorf("the transfer to a director without a proof: %v", err)
		}
	})
}

// The proven heir fails an optional check, and a director that is fitter has no proof.
func TestAProvenHeirTakesTheLeaseBeforeItHandsOver(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		p, c, w, nodes := gated(t)
		owner, heir, deaf := nodes[0], nodes[1], nodes[2]
		p.deafen(deaf)
		c.give(Fitness{Patient: true, Class: 1, Reasons: []string{"an optional check"}}, heir)
		time.Sleep(4 * time.Second)

		c.give(patientDrained, owner)
		for end := time.Now().Add(time.Minute); !heir.raft.isLeader() && time.Now().Before(end); {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(leaseProfile.Lease / 2)
		w.mustHaveHad(t, owner, heir)

		time.Sleep(5 * time.Second)
		w.mustHaveHad(t, owner, heir)
	})
}
