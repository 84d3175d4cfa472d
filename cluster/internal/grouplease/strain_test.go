package grouplease

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
)

// calmAgain is how soon after its start a host must leave no trace: it is healthy after half a second at the earliest.
const calmAgain = 5500 * ms

// greet tells the others of this process, as its answers to their hellos do.
func (h *host) greet() {
	w := h.w
	for _, o := range w.others(h) {
		if o.up && max(o.stopped, w.cut[h.n][o.n], w.cut[o.n][h.n]) <= w.now {
			for _, cable := range [][2]time.Duration{h.unplugged, o.unplugged} {
				if now := o.machine.cfg.Now(); cable[1] != 0 {
					o.machine.Unplugged(h.id, 0, now-(w.now-cable[0]), now-(w.now-cable[1]))
				}
			}
			o.machine.Met(h.id, h.machine.cfg.Run, 0)
		}
	}
	h.after(second, h.greet)
}

// loseThreeOwners switches each owner off, soon after the one before is back.
func loseThreeOwners(limit time.Duration) func(w *world, _, _, _ *host) {
	return func(w *world, _, _, _ *host) {
		for i := 0; i < 3 && w.bad == ""; i++ {
			owner := w.owner(1)
			owner.powerOff()
			w.loses(second+w.upTo(3*second), limit)
			owner.start()
			w.loses(calmAgain, 0)
		}
	}
}

// unplugThreeOwners pulls the cable of each owner, soon after the one before is back.
func unplugThreeOwners(w *world, _, _, _ *host) {
	for i := 0; i < 3 && w.bad == ""; i++ {
		owner, d := w.owner(1), second+w.upTo(3*second)
		for _, o := range w.others(owner) {
			w.cut[owner.n][o.n], w.cut[o.n][owner.n] = w.now+d, w.now+d
		}
		w.loses(d, 340*ms)
		owner.unplugged = [2]time.Duration{w.now - d, w.now}
		w.loses(calmAgain, 0)
	}
}

// strains tell a host that was down from one that was stalled.
var strains = []story{
	{"three host losses", three, leasing.ForgetRun, loseThreeOwners(340 * ms)},
	{"three host losses with a witness", witness, leasing.ForgetRun, loseThreeOwners(340 * ms)},
	{"three host losses in a pair", couple, leasing.ForgetRun, loseThreeOwners(700 * ms)},
	{"three pulled cables", three, leasing.ExcuseCable, unplugThreeOwners},
	{"two hosts that stay away", five, leasing.AwaitProof, func(w *world, d1, d2, _ *host) {
		d1.powerOff()
		w.loses(6*second, 340*ms)
		d2.powerOff()
		w.loses(second, 340*ms)
	}},
	{"a host loss after a crash", three, leasing.ForgetRun, func(w *world, d1, d2, _ *host) {
		d1.kill()
		d1.cleanUp()
		w.run(2 * second)
		d1.start()
		w.loses(calmAgain, 0)
		d2.powerOff()
		w.loses(second, 340*ms)
	}},
	{"a host loss after a failover and a transfer", three, leasing.InheritBriefly, func(w *world, d1, d2, d3 *host) {
		d1.powerOff()
		w.run(second)
		d1.start()
		d2.give(1, d3)
		w.loses(calmAgain, 5*ms)
		w.expect(1, "d1", "d2", "d3")
		d3.powerOff()
		w.loses(second, 340*ms)
	}},
	{"stalls of the others, far apart", three, leasing.ProveStall, func(w *world, d1, _, _ *host) {
		w.stop(second, w.others(d1)...)
		w.run(12 * second)
		w.stop(2*second, w.others(d1)...)
		w.loses(3*second, 0)
	}},
}
