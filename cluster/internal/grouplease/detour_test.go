package grouplease

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// part lets two hosts reach all others, but not each other.
func (w *world) part(d time.Duration, a, b *host) {
	w.cutOff(d, a, b)
	w.cutOff(d, b, a)
}

// faultApart gives d1 a fault while the first host of each link does not reach the second. The group must go to d2, and stay there.
func faultApart(w *world, links ...[2]*host) {
	d1 := w.hosts[0]
	for _, l := range links {
		w.cutOff(forever, l[0], l[1])
	}
	w.loses(leasing.SteadyTime, 0)
	d1.setFitness(1, lease.Fitness{Class: 16})
	w.loses(second, 5*ms)
	w.expect(1, "d1", "d2")
	d1.setFitness(1, lease.Fitness{})
	w.loses(2*leasing.SteadyTime, 0)
	w.expect(1, "d1", "d2")
	w.expect(2, "d2")
}

// detours are stories of directors that do not hear each other, and of a leader that has no groups.
var detours = []story{
	{"a fault of an owner that hears only the witness", witness, TakeDetour, func(w *world, d1, d2, _ *host) {
		faultApart(w, [2]*host{d1, d2}, [2]*host{d2, d1})
	}},
	{"a fault of an owner that does not hear its heir", witness, TakeDetour, func(w *world, d1, d2, _ *host) {
		faultApart(w, [2]*host{d2, d1})
	}},
	{"a fault of an owner that its heir does not hear", witness, TakeDetour, func(w *world, d1, d2, _ *host) {
		faultApart(w, [2]*host{d1, d2})
	}},
	{"a fault of an owner that hears only directors with that fault", five, TakeDetour, func(w *world, d1, d2, _ *host) {
		for _, h := range w.hosts[2:] {
			h.setFitness(1, lease.Fitness{Class: 16})
		}
		faultApart(w, [2]*host{d1, d2}, [2]*host{d2, d1})
	}},
	{"a fault that directors share while apart", witness, "", func(w *world, d1, d2, _ *host) {
		w.part(forever, d1, d2)
		w.run(leasing.SteadyTime)
		d2.setFitness(1, lease.Fitness{Class: 16})
		w.run(10 * ms)
		d1.setFitness(1, lease.Fitness{Class: 16})
		w.loses(5*second, 0)
		w.expect(1, "d1")
	}},
	{"a transfer through the witness", witness, TakeDetour, func(w *world, d1, d2, d3 *host) {
		w.part(2*second, d1, d2)
		if w.run(second); d1.machine.Via("d2") != "d3" || d2.machine.Status(1).Owner != "d1" || d2.machine.Bound(1) > d2.clock() {
			w.fail("d1 hears d2 through %q; d2 sees %+v, or has promised something", d1.machine.Via("d2"), d2.machine.Status(1))
		}
		d1.give(1, d2)
		w.loses(2*second, 5*ms)
		if w.expect(1, "d1", "d2"); d1.machine.Via("d2") != "" {
			w.fail("the detour outlasts the repair")
		}
	}},
	{"a slow path beside a quick detour", three, DirectFirst, func(w *world, d1, d2, d3 *host) {
		w.part(second, d1, d2)
		w.slow[d1.n][d2.n] = 200 * ms
		if w.loses(3*second, 0); d2.machine.Bound(1) <= d2.clock() {
			w.fail("d2 promises nothing to d1")
		}
	}},
	{"a vacancy, and an owner out of reach", witness, "", func(w *world, d1, d2, d3 *host) {
		d3.old = true
		d2.setFitness(1, lease.Fitness{Barred: true})
		w.part(forever, d1, d2)
		for range 100 {
			if w.run(20 * ms); d2.machine.Vacant(1) {
				w.fail("d2 takes a served slot for vacant")
			}
		}
		d1.powerOff()
		if w.run(3 * second); !d2.machine.Vacant(1) || d2.machine.Vacant(2) {
			w.fail("vacant: slot 1 %t, slot 2 %t", d2.machine.Vacant(1), d2.machine.Vacant(2))
		}
		d3.powerOff()
		if w.run(second); d2.machine.Vacant(1) {
			w.fail("d2 judges without a majority")
		}
	}},
	{"a witness that removes a member", witness, AskSettled, func(w *world, d1, d2, d3 *host) {
		d3.stand()
		for range 15 {
			if w.loses(100*ms, 0); d3.last().members[d2.n] {
				w.reseat(d2, true)
			}
		}
		if !d3.leads || d3.last().members[d2.n] {
			w.fail("d3 leads: %t; d2 is a member: %t", d3.leads, d3.last().members[d2.n])
		}
		w.run(second)
		asked := d3.machine.said.Sent
		if w.run(second); d3.machine.said.Sent != asked || slices.Contains(d1.note.Directors, "d3") {
			w.fail("the witness goes on asking, or is in the note %+v", d1.note)
		}
	}},
}
