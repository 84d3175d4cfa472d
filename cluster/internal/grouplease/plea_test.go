package grouplease

import (
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

const (
	settle   = 1400 * ms
	handover = 25 * ms // the longest planned move
)

var (
	drained  = lease.Fitness{Class: 2}
	dead     = lease.Fitness{Class: 16, Dead: true, Settle: settle}
	dying    = lease.Fitness{Dead: true} // the fault does not count yet
	heldBack = lease.Fitness{Class: 16, Passing: &lease.Fitness{}, Settle: settle}
)

// repair gives h a fault that has just ended, when all others have long been running.
func (w *world) repair(h *host) {
	h.setFitness(1, dead)
	w.run(leasing.SteadyTime)
	h.setFitness(1, lease.Fitness{})
	w.run(10 * ms)
}

// dies ends the program of h, and expects these owners when a move has had its time.
func (w *world) dies(h *host, owners ...string) {
	h.setFitness(1, dead)
	w.run(handover)
	w.expect(1, owners...)
}

var pleas = []story{
	{"a rolling restart", couple, leasing.HeedPlea, func(w *world, d1, d2, _ *host) {
		w.repair(d2)
		w.dies(d1, "d1", "d2")
		w.repair(d1)
		w.dies(d2, "d1", "d2", "d1")
		w.expect(2, "d2")
	}},
	{"a standby whose agent has just started", witness, leasing.HeedPlea, func(w *world, d1, d2, _ *host) {
		d2.kill()
		d2.start()
		w.run(second)
		w.dies(d1, "d1", "d2")
	}},
	{"a repair while the owner is dead", couple, leasing.HeedPlea, func(w *world, d1, d2, _ *host) {
		d2.setFitness(1, dead)
		w.dies(d1, "d1")
		w.repair(d2)
		w.run(settle + 100*ms + handover)
		w.expect(1, "d1", "d2")
	}},
	{"an owner that serves keeps the damping", couple, "", func(w *world, d1, d2, _ *host) {
		w.repair(d2)
		d1.setFitness(1, drained)
		w.run(leasing.SteadyTime + settle - 200*ms)
		w.expect(1, "d1")
		w.run(second)
		w.expect(1, "d1", "d2")
	}},
	{"a shared fault that comes and goes", witness, leasing.AwaitShared, func(w *world, d1, d2, _ *host) {
		for range 2 {
			d1.setFitness(1, dying)
			d2.setFitness(1, dead)
			w.run(settle)
			d1.setFitness(1, dead)
			d2.setFitness(1, heldBack)
			w.run(settle - 100*ms)
			d1.setFitness(1, heldBack)
			w.run(2 * leasing.SteadyTime)
		}
		w.expect(1, "d1")
	}},
	{"a standby that is held back", couple, leasing.Pardon, func(w *world, d1, d2, _ *host) {
		d2.setFitness(1, heldBack)
		w.run(10 * ms)
		w.dies(d1, "d1", "d2")
	}},
	{"one that is drained too", couple, leasing.KeepPardon, func(w *world, d1, d2, _ *host) {
		d2.setFitness(1, lease.Fitness{Class: heldBack.Class | drained.Class, Passing: &drained})
		w.run(10 * ms)
		d1.setFitness(1, dead)
		w.run(2 * leasing.SteadyTime)
		w.expect(1, "d1", "d2")
	}},
	{"a steady director", three, leasing.PreferSteady, func(w *world, d1, d2, _ *host) {
		w.repair(d2)
		w.dies(d1, "d1", "d3")
	}},
	{"a steady director that is drained", three, leasing.AwaitAnswers, func(w *world, d1, d2, d3 *host) {
		d3.setFitness(1, drained)
		w.repair(d2)
		w.dies(d1, "d1", "d2")
	}},
}
