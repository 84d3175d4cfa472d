package lease

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// calmAgain is how soon after its start a host must leave no trace: it is healthy after half a second at the earliest.
const calmAgain = 5500 * ms

// greet is a round of hellos.
func (h *host) greet() {
	w := h.w
	for _, o := range w.others(h) {
		if o.up && max(o.stopped, w.cut[[2]string{h.id, o.id}], w.cut[[2]string{o.id, h.id}]) <= w.now {
			for _, cable := range [][2]time.Duration{h.unplugged, o.unplugged} {
				if cable[1] != 0 {
					h.machine.Unplugged(o.id, 0, h.clock()-(w.now-cable[0]), h.clock()-(w.now-cable[1]))
				}
			}
			h.machine.Met(o.id, uint64(o.run), 0)
		}
	}
	h.after(second, h.greet)
}

// unplug pulls the cable of h for d.
func (w *world) unplug(d time.Duration, h *host) {
	for _, o := range w.others(h) {
		w.cut[[2]string{h.id, o.id}], w.cut[[2]string{o.id, h.id}] = w.now+d, w.now+d
	}
	w.run(w.now + d)
	h.unplugged = [2]time.Duration{w.now - d, w.now}
}

// reboot switches hosts off for d.
func (w *world) reboot(d time.Duration, hosts ...*host) {
	for _, h := range hosts {
		w.powerOff(h)
	}
	w.run(w.now + d)
	for _, h := range hosts {
		h.start()
	}
}

// shortAfter returns an error if, after d, nobody serves or a promise would delay a failover.
func (w *world) shortAfter(d time.Duration) error {
	if w.run(w.now + d); w.owner() == nil {
		return errors.New("nobody serves")
	}
	for _, h := range w.nodes {
		if left := h.machine.Bound("") - h.clock(); h.up && left > h.profile.Lease {
			return fmt.Errorf("%s is bound for %v; the owner reports %+v", h.id, left, w.owner().machine.Stretch())
		}
	}
	return nil
}

func TestSimulationStretchesOnlyUnderStrain(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	two, three, five := scenario{nodes: 2, voters: 2}, scenario{nodes: 3, voters: 3}, scenario{nodes: 5, voters: 5}
	witness := scenario{nodes: 3, voters: 3, witness: true}
	for _, c := range []struct {
		name  string
		in    []scenario
		needs rule
		run   func(w *world) error
	}{
		{"three owners reboot", []scenario{three, witness, five}, leasing.ForgetRun, func(w *world) (err error) {
			for i := 0; i < 3 && err == nil; i++ {
				w.reboot(second/2+w.upTo(4*second), w.owner())
				err = w.shortAfter(calmAgain)
			}
			return err
		}},
		{"three owners lose their cables", []scenario{two, three, witness, five}, leasing.ExcuseCable, func(w *world) (err error) {
			for i := 0; i < 3 && err == nil; i++ {
				w.unplug(second/2+w.upTo(8*second), w.owner())
				err = w.shortAfter(calmAgain)
			}
			return err
		}},
		{"the owner stalls, and loses its cable for a moment", []scenario{three, five}, leasing.CoverSilence, func(w *world) error {
			owner := w.owner()
			w.stop(4*second, owner)
			w.run(w.now + 2*second)
			w.unplug(second, owner)
			w.run(w.now + 15*second)
			w.stop(2*second, w.owner())
			return w.loses("a stall of its successor", 3*second, 0)
		}},
		{"the owner stays away", []scenario{three, witness, five}, leasing.AwaitProof, func(w *world) error {
			w.powerOff(w.owner())
			return w.shortAfter(6 * second)
		}},
		{"the owner crashes, and releases", []scenario{three, witness}, leasing.ForgetRun, func(w *world) error {
			owner := w.owner()
			owner.cleanUpLate(10 * ms)
			w.reboot(2*second, owner)
			return w.shortAfter(calmAgain)
		}},
		{"a majority reboots", []scenario{two, three}, leasing.ForgetRun, func(w *world) error {
			w.reboot(second+w.upTo(4*second), w.others(w.owner())...)
			return w.shortAfter(calmAgain)
		}},
		{"a majority reboots, and another voter answers", []scenario{five}, leasing.OnlySilent, func(w *world) error {
			w.reboot(2*second, w.others(w.owner())[1:]...)
			return w.shortAfter(calmAgain)
		}},
		{"the standby restarts at once", []scenario{two}, leasing.ExcuseStart, func(w *world) error {
			w.run(3*second - 100*ms) // just before a hello
			w.reboot(20*ms, w.nodes[1])
			return w.shortAfter(6 * second)
		}},
		{"a planned move after a failover", []scenario{three}, leasing.InheritBriefly, func(w *world) error {
			w.reboot(second, w.owner())
			w.run(w.now + 3*second)
			owner := w.owner()
			owner.do(func() { owner.raft.transfer("d1") })
			return w.shortAfter(calmAgain)
		}},
		{"the owner stalls", []scenario{three, witness, five}, leasing.ProveStall, func(w *world) error {
			w.stop(second+w.upTo(8*second), w.owner())
			w.run(w.now + 15*second)
			w.stop(2*second, w.owner())
			return w.loses("a stall of its successor", 3*second, 0)
		}},
		{"the standbys stall", []scenario{two, three}, leasing.ProveStall, func(w *world) error {
			owner := w.strain()
			if len(w.nodes) > 2 { // the other one is still under strain
				w.reboot(second, w.nodes[2])
			}
			w.run(w.now + 15*second)
			w.stop(2*second, w.others(owner)...)
			return w.loses("another stall", 3*second, 0)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			for _, s := range c.in {
				play := func(seed uint64, without rule) error {
					s.without = without
					w := s.start(seed, "", nil)
					w.run(w.now + second + w.upTo(second))
					err := c.run(w)
					if len(w.bad) > 0 {
						t.Errorf("%+v, seed %d: %q", s, seed, w.bad)
					}
					return err
				}
				for seed := uint64(1); seed <= 10; seed++ {
					if err := play(seed, ""); err != nil {
						t.Errorf("%+v, seed %d: %v", s, seed, err)
					}
				}
				if play(1, c.needs) == nil {
					t.Errorf("%+v passes without the rule", s)
				}
			}
		})
	}
}
