package lease

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const settle = 1400 * ms

var (
	drained  = Fitness{Class: 2}
	dead     = Fitness{Class: 16, Dead: true, Settle: settle}
	dying    = Fitness{Dead: true} // the fault does not count yet
	heldBack = Fitness{Class: 16, Passing: &Fitness{}, Settle: settle}
)

// feel changes the fitness of h, but not its bar.
func (h *host) feel(f Fitness) {
	f.Barred = h.fitness.Barred
	h.fitness = f
	h.do(func() { h.machine.SetFitness(h.fitness) })
}

// has lets d pass, and returns an error unless these have been the owners. Each host checks regularly whether it should
// hand over, as the leader loop does.
func (w *world) has(d time.Duration, owners ...string) error {
	for end := w.now + d; w.now < end; {
		if w.run(min(w.now+250*ms, end)); w.now < end {
			for _, h := range w.nodes {
				h.Reconsider()
			}
		}
	}
	if !slices.Equal(w.owners, owners) {
		return fmt.Errorf("the owners are %q, want %q", w.owners, owners)
	}
	return nil
}

// repair gives h a fault that has just ended.
func (w *world) repair(h *host) {
	h.feel(dead)
	w.run(w.now + second)
	h.feel(Fitness{})
	w.run(w.now + 10*ms)
}

// handover is the longest planned move: the heir may prepare for two thirds of a lease, and the owner leave for the rest.
const handover = 320 * ms

// pleas begin in a calm cluster, in which d1 serves. The last of three nodes is a witness.
var pleas = []struct {
	name  string
	nodes int
	needs rule
	run   func(w *world, d1, d2 *host) error
}{
	{"a rolling restart", 2, leasing.HeedPlea, func(w *world, d1, d2 *host) error {
		w.repair(d2)
		d1.feel(dead)
		err := w.has(handover, "d1", "d2")
		w.repair(d1)
		d2.feel(dead)
		return errors.Join(err, w.has(handover, "d1", "d2", "d1"))
	}},
	{"a standby whose agent has just started", 3, leasing.HeedPlea, func(w *world, d1, d2 *host) error {
		d2.kill()
		d2.start()
		w.run(w.now + second)
		d1.feel(dead)
		return w.has(handover, "d1", "d2")
	}},
	{"a repair while the owner is dead", 2, leasing.HeedPlea, func(w *world, d1, d2 *host) error {
		d2.feel(dead)
		d1.feel(dying)
		w.run(w.now + settle)
		d1.feel(dead)
		w.repair(d2)
		return w.has(settle+100*ms+handover, "d1", "d2")
	}},
	{"an owner that serves", 2, "", func(w *world, d1, d2 *host) error {
		w.repair(d2)
		d1.feel(drained)
		return errors.Join(w.has(leasing.SteadyTime+settle-200*ms, "d1"), w.has(second, "d1", "d2"))
	}},
	{"a shared fault that comes and goes", 3, leasing.AwaitShared, func(w *world, d1, d2 *host) (err error) {
		for range 3 {
			d1.feel(dying)
			d2.feel(dead)
			w.run(w.now + settle)
			d1.feel(dead)
			d2.feel(heldBack)
			err = errors.Join(err, w.has(settle-100*ms, "d1"))
			d1.feel(heldBack)
			err = errors.Join(err, w.has(2*leasing.SteadyTime, "d1"))
		}
		return err
	}},
	{"a standby that is held back", 2, leasing.Pardon, func(w *world, d1, d2 *host) error {
		d2.feel(heldBack)
		w.run(w.now + 200*ms)
		d1.feel(dead)
		return errors.Join(w.has(handover, "d1", "d2"), w.has(10*second, "d1", "d2"))
	}},
	{"one that is drained too", 2, leasing.KeepPardon, func(w *world, d1, d2 *host) error {
		d2.feel(Fitness{Class: heldBack.Class | drained.Class, Passing: &drained})
		w.run(w.now + 200*ms)
		d1.feel(dead)
		return errors.Join(w.has(handover, "d1", "d2"), w.has(10*second, "d1", "d2"))
	}},
	{"a steady director", 5, leasing.PreferSteady, func(w *world, d1, d2 *host) error {
		w.repair(d2)
		d1.feel(dying)
		w.run(w.now + 400*ms)
		d1.feel(dead)
		return w.has(handover, "d1", "d3")
	}},
}

// TestSimulationOfPleas also switches off the rule that each story needs.
func TestSimulationOfPleas(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	for _, p := range pleas {
		tell := func(seed uint64, without rule) error {
			w := scenario{nodes: p.nodes, voters: p.nodes, witness: p.nodes == 3, without: without}.start(seed, "", nil)
			if last := w.nodes[p.nodes-1]; last.witness {
				last.feel(Fitness{Class: WitnessClass})
			}
			w.run(w.now + leasing.SteadyTime + w.upTo(second))
			err := p.run(w, w.nodes[0], w.nodes[1])
			if len(w.bad) > 0 {
				return errors.New(w.bad[0])
			}
			return err
		}
		t.Run(p.name, func(t *testing.T) {
			for seed := uint64(1); seed <= 10; seed++ {
				if err := tell(seed, ""); err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
			}
			if p.needs != "" && tell(1, p.needs) == nil {
				t.Errorf("it passes without the rule %q", p.needs)
			}
		})
	}
}
