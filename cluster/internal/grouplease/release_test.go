package grouplease

import (
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// cleanUp does what ipvs-ha release does after a crash, and returns its ask.
func (h *host) cleanUp() Ask {
	h.w.log("%s shuts its fence, and releases %+v", h.id, h.note)
	h.w.count()
	h.open = [slots]time.Duration{}
	last := h.note.LastAsk(h.clock())
	for _, other := range h.w.others(h) {
		h.Ask(other.id, last)
	}
	return last
}

// cleanUpLate runs cleanUp within d, unless a process is running then. Its ask arrives once more, often after the restart.
func (h *host) cleanUpLate(d time.Duration) {
	w := h.w
	w.after(w.upTo(d), func() {
		if h.up || h.note.Run == 0 {
			return
		}
		last := h.cleanUp()
		for _, other := range w.others(h) {
			w.after(w.upTo(d+2*second), func() { h.Ask(other.id, last) })
		}
	})
}

func crashAndRelease(limit time.Duration) func(w *world, d1, _, _ *host) {
	return func(w *world, d1, d2, _ *host) {
		w.strain()
		d1.kill()
		w.run(5 * ms)
		d1.cleanUp()
		w.loses(second, limit)
		if w.expect(1, "d1", "d2"); d2.pair == nil && d2.machine.Status(1).Stretch.Length == 0 {
			w.fail("the successor does not take it for a failover")
		}
	}
}

var releases = []story{
	{name: "after a crash", in: three, run: crashAndRelease(10 * ms)},
	{name: "with a witness", in: witness, run: crashAndRelease(10 * ms)},
	{name: "in a pair", in: couple, run: crashAndRelease(700 * ms)},
	{name: "after a restart and a change of the voters", in: changing, run: func(w *world, d1, d2, d3 *host) {
		d1.kill()
		d1.start()
		w.run(3 * second)
		w.owner(1).give(1, d1)
		w.reseat(w.hosts[3], false)
		if w.run(3 * second); len(d1.Voters()) != 4 {
			w.fail("the voters have not changed")
		}
		w.owners[1] = []string{"d1"}
		crashAndRelease(10*ms)(w, d1, d2, d3)
	}},
	{name: "that arrives after the restart", in: three, run: func(w *world, d1, _, _ *host) {
		d1.kill()
		last := d1.cleanUp()
		d1.start()
		w.run(3 * second)
		w.owner(1).give(1, d1)
		w.run(100 * ms)
		w.owners[1] = []string{"d1"}
		w.strain()
		w.isolate(forever, d1)
		last.Sent = d1.clock() + time.Hour // as if the host had booted meanwhile
		for range 30 {
			for _, h := range w.others(d1) {
				h.do(func() { h.machine.HandleAsk("d1", last) })
			}
			w.run(100 * ms)
		}
	}},
	{name: "that fails at first", in: three, needs: ReleaseAgain, run: func(w *world, d1, _, d3 *host) {
		w.strain()
		w.stuck = true // one release in four fails
		d1.give(1, d3)
		w.run(600 * ms)
		w.expect(1, "d1", "d3")
	}},
}

func TestSimulationOfReleases(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	for _, s := range releases {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			caught := s.needs == ""
			for seed := uint64(1); seed <= 20; seed++ {
				caught = caught || s.tell(seed, s.needs, nil) != ""
				if bad := s.tell(seed, "", nil); bad != "" {
					var trace strings.Builder
					s.tell(seed, "", &trace)
					t.Fatalf("seed %d: %s\n%s", seed, bad, &trace)
				}
			}
			if !caught {
				t.Errorf("it passes without the rule %q", s.needs)
			}
		})
	}
}

// TestSimulationOfReleasesAtRandom crashes, releases and restarts owners amid other faults, while messages come late.
func TestSimulationOfReleasesAtRandom(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	for _, s := range []scenario{three, couple, witness, changing} {
		for seed := uint64(1); seed <= 50; seed++ {
			w := s.start(seed, nil)
			w.late, w.stuck, w.disk = 0.2, true, oneOf(w, 10*ms, 2*second)
			for range 8 {
				w.run(w.upTo(second))
				if h := w.owner(1); h != nil && h.up && w.rng.IntN(2) == 0 {
					h.kill()
					h.cleanUp()
					w.after(w.upTo(oneOf(w, ms, second)), h.start)
				} else {
					s.strike(w, w.hosts[0])
				}
			}
			if w.run(3 * second); w.bad != "" {
				t.Fatalf("%s, seed %d: %s", s.name, seed, w.bad)
			}
		}
	}
}
