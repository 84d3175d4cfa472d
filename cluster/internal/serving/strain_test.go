package serving

import (
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// calmAgain is how soon after a host's return the leases must be short. It is healthy after a second at the earliest.
const calmAgain = 6 * time.Second

func hasGateway(f formation) bool { return !f.noGateway }

// stretched reports whether any fence is open for longer than a usual lease.
func (w *world) stretched() bool {
	return locked(w, func() bool {
		return slices.ContainsFunc(w.hosts, func(h *host) bool { return slices.Max(h.fence[:]) > now()+w.profile.Lease })
	})
}

// stretchedFor lets d pass, and returns for how much of it a lease was stretched.
func (w *world) stretchedFor(d time.Duration) (sum time.Duration) {
	const step = 20 * time.Millisecond
	for range d / step {
		if time.Sleep(step); w.stretched() {
			sum += step
		}
	}
	return sum
}

// soleOwner gives all groups to the owner of the default slot, and returns that once the cluster is calm.
func (w *world) soleOwner() *host {
	time.Sleep(5 * time.Second)
	owner := w.owner(slot.Default)
	for id := slot.ID(1); int(id) <= w.groups; id++ {
		if h := w.owner(id); h != owner {
			h.current().Groups().Give(id, owner.id, "a test")
		}
	}

	time.Sleep(calmAgain + w.between(0, time.Second))
	return owner
}

// TestFailoverAfterASymptom lets the owner die after a warning.
func TestFailoverAfterASymptom(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		limit   time.Duration
		symptom func(w *world, owner *host)
	}{
		"frames are lost once": {900 * ms, func(_ *world, owner *host) {
			forward := owner.set(&owner.blocked)
			time.Sleep(100 * ms)
			forward()
			time.Sleep(1500 * ms)
		}},
		"some frames are lost": {900 * ms, func(w *world, _ *host) {
			w.change(func() { w.loss = 5 })
			time.Sleep(5 * time.Second)
			w.change(func() { w.loss = 0 })
		}},
		"ten short stalls": {900 * ms, func(w *world, owner *host) {
			for range 10 {
				owner.pause(150 * ms)
				time.Sleep(w.between(300*ms, 500*ms))
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inEachWorld(t, hasGateway, func(w *world) {
				owner := w.soleOwner()
				c.symptom(w, owner)
				owner.kill()
				w.await("new owners", c.limit, func() bool { return w.ownedWithout(owner) })
			})
		})
	}
}

func TestStandbyOfAPairStretchesNothing(t *testing.T) {
	for name, strike := range map[string]func(*host){
		"a short stall": func(h *host) { h.pause(300 * time.Millisecond) },
		"a long stall":  func(h *host) { h.pause(h.w.between(time.Second, 4*time.Second)) },
		"a restart":     func(h *host) { h.stop(); time.Sleep(h.w.between(0, 2*time.Second)); h.start() },
	} {
		t.Run(name, func(t *testing.T) {
			inEachWorld(t, func(f formation) bool { return isPair(f) && hasGateway(f) }, func(w *world) {
				owner := w.soleOwner()
				standby := w.other(owner)
				strike(standby)
				if d := w.stretchedFor(locked(w, func() time.Duration { return max(standby.pausedUntil-now(), 0) }) + 2*time.Second); d > 0 {
					w.t.Errorf("a lease is stretched for %v", d)
				}

				owner.kill()
				w.await("new owners", 2*w.profile.Lease, func() bool { return w.ownedWithout(owner) })
			})
		})
	}
}

// TestStallOfALoneOwnerCounts: otherwise an overloaded pair that has lost its lease would ask only for short ones.
func TestStallOfALoneOwnerCounts(t *testing.T) {
	inEachWorld(t, isPair, func(w *world) {
		owner := w.soleOwner()
		w.other(owner).pause(2 * time.Second)
		time.Sleep(1500 * time.Millisecond)
		owner.pause(200 * time.Millisecond)
		time.Sleep(1500 * time.Millisecond)

		a := owner.current()
		if a.View().Stretch.Length == 0 || w.groups > 0 && a.Groups().Status(1).Stretch.Length == 0 {
			w.t.Error("a lease is not stretched")
		}
	})
}

// TestCrashedStandbyWaitsForTheLongestLease: it cannot know that its last promise was short.
func TestCrashedStandbyWaitsForTheLongestLease(t *testing.T) {
	inEachWorld(t, isPair, func(w *world) {
		owner := w.soleOwner()
		standby := w.other(owner)
		owner.pause(160 * time.Millisecond)
		time.Sleep(time.Second)
		owner.kill()
		standby.kill()
		standby.start()
		if took := w.await("a new owner", 10*time.Second, func() bool { return w.owner(slot.Default) == standby }); took < w.profile.Stretch {
			w.t.Errorf("it serves after %v", took)
		}
	})
}

// TestSlowNetworkStretchesTheLeaseOfAPair: a lease of the usual length would end before it is granted.
func TestSlowNetworkStretchesTheLeaseOfAPair(t *testing.T) {
	inEachWorld(t, isPair, func(w *world) {
		owner := w.soleOwner()
		for range 40 {
			w.change(func() { w.delay += 5 * time.Millisecond })
			time.Sleep(10 * time.Millisecond)
		}

		time.Sleep(3 * time.Second)
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			if o := owner.current().Pair().Owners(); o.Alone != 0 || !w.ownedWithout(w.other(owner)) {
				w.t.Fatalf("the owner has no majority's lease: %+v", o)
			}
		}
	})
}

func TestLossyLinkHardlyStretchesTheLease(t *testing.T) {
	inEachWorld(t, hasGateway, func(w *world) {
		if owner := w.soleOwner(); w.nodes > 2 { // otherwise the other voter hides nearly each loss
			w.other(owner).kill()
		}

		w.change(func() { w.loss = 1 })
		if d := w.stretchedFor(100 * time.Second); d > 10*time.Second {
			w.t.Errorf("a lease is stretched for %v of 100 s", d)
		}
	})
}

// pull unplugs a host for d, and waits until that should have no more effect.
func (h *host) pull(d time.Duration) {
	h.w.change(func() { h.w.tell("%s is unplugged for %v", h.name, d) })
	plug := h.unplug()
	time.Sleep(d)
	plug()
	time.Sleep(calmAgain)
}

func TestPulledCableIsNoStrain(t *testing.T) {
	inEachWorld(t, hasGateway, func(w *world) {
		w.settle()
		pulls := map[*host]int{}
		for range 3 {
			h := w.owner(slot.ID(w.pick(w.groups + 1)))
			if w.pick(3) == 0 || pulls[h] == 2 {
				h = w.other(h)
			}
			pulls[h]++
			if h.pull(w.between(400*time.Millisecond, 12*time.Second)); w.stretched() && pulls[h] < 3 {
				w.t.Fatal("a lease is still stretched")
			}
		}
	})
}

func TestStrainBesideAPulledCable(t *testing.T) {
	for name, strike := range map[string]func(*world){
		"a link that flaps": func(w *world) {
			owner := w.owner(slot.Default)
			for range 2 {
				plug := owner.unplug()
				time.Sleep(110 * time.Millisecond)
				plug()
				time.Sleep(2 * time.Second)
			}
			owner.pull(2 * time.Second)
		},
		"a stall before it": func(w *world) {
			owner := w.owner(slot.Default)
			owner.pause(time.Second)
			time.Sleep(calmAgain)
			owner.pull(2 * time.Second)
		},
		"a silence that begins earlier": func(w *world) {
			owner := w.owner(slot.Default)
			owner.pause(3 * time.Second)
			time.Sleep(2 * time.Second)
			owner.pull(2 * time.Second)
		},
		"a stall that follows": func(w *world) {
			owner := w.owner(slot.Default)
			plug := owner.unplug()
			time.Sleep(150 * time.Millisecond)
			plug()
			owner.pause(1500 * time.Millisecond)
			time.Sleep(calmAgain)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inEachWorld(t, func(f formation) bool { return f == formation{nodes: f.nodes} }, func(w *world) {
				w.settle()
				strike(w)
				if time.Sleep(calmAgain); !w.stretched() {
					w.t.Error("no lease is stretched")
				}
			})
		})
	}
}
