package serving

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

func isPair(f formation) bool { return f.nodes == 2 }

// lend stops h as a lender whose loan never ends.
func (h *host) lend() {
	if _, err := h.current().identity.Update(func(r *record) error { r.Loan.Lent = 1; return nil }); err != nil {
		h.w.t.Fatal(err)
	}
	h.stop()
}

func TestLeaderYieldsToAFitterLender(t *testing.T) {
	inEachWorld(t, isPair, func(w *world) {
		lender := w.hosts[w.pick(2)]
		leader := w.other(lender)
		lender.lend()
		w.settle()
		lender.start()
		w.settle()
		if a := leader.current(); !a.leads() || !a.Runner.Pair().HasMajority() {
			w.t.Fatal("the lender grants no lease to a fit leader")
		}
		leader.setFitness([]Fitness{{Class: 1}, Fitness{Barred: true}.Bounded()}[w.pick(2)])
		w.await("a failover", 4*w.profile.Lease, func() bool { return w.ownedWithout(leader) })
	})
}

func TestNewerTableServesFirst(t *testing.T) {
	inEachWorld(t, isPair, func(w *world) {
		for _, lender := range w.hosts {
			holder := w.other(lender)
			lender.lend()
			w.change(func() { holder.changes = lender.changes + 1 })
			holder.kill()
			w.settle()
			lender.start()
			time.Sleep(w.between(0, w.profile.Lease))
			holder.start()
			w.await("owners", 10*time.Second, func() bool { return w.ownedWithout(nil) })
			for id := range slot.ID(w.groups + 1) {
				if w.owner(id) == lender {
					w.t.Fatalf("the old table serves slot %d", id)
				}
			}
			if _, err := lender.current().identity.Update(func(r *record) error { r.Loan.Lent = 0; return nil }); err != nil {
				w.t.Fatal(err)
			}
		}
	})
}

func TestLeaderGivesWayWithinAClass(t *testing.T) {
	inEachWorld(t, func(f formation) bool { return isPair(f) && f.groups == 0 }, func(w *world) {
		lender := w.hosts[w.pick(2)]
		leader := w.other(lender)
		lender.lend()
		w.settle()
		lender.start()
		worse := Fitness{Class: 1, Weights: lease.Weights{2}}
		lender.setFitness(Fitness{Class: 1, Weights: lease.Weights{1}})
		leader.setFitness(worse)
		w.settle()
		leader.current().Runner.Pair().GiveWay(worse)
		w.await("a failover", 4*w.profile.Lease, func() bool { return w.ownedWithout(leader) })
		if w.settle(); w.owner(slot.Default) != lender {
			w.t.Fatal("the VIPs have moved back")
		}
		leader.setFitness(Fitness{})
		w.await("a move to the repaired leader", 5*time.Second, func() bool { return w.ownedWithout(lender) })
	})
}

// TestRestartedHalfReadsItsLog lets it grant the lease before its first beacon. A firewall may keep it from asking the leader.
func TestRestartedHalfReadsItsLog(t *testing.T) {
	inEachWorld(t, func(f formation) bool { return f == formation{nodes: 2} }, func(w *world) {
		w.settle()
		h := w.other(w.owner(slot.Default))
		h.lend()
		w.change(func() { h.slowPaths = 10 * time.Second })
		h.start()
		if w.settle(); !locked(w, func() bool { return h.agent.readsLog }) {
			w.t.Error("it has no table")
		}
	})
}
