package serving

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/voice"
)

var seeds = flag.Uint64("seeds", 3, "how many runs of each formation")

var formations = map[string]formation{
	"pair":                 {nodes: 2},
	"pair without gateway": {nodes: 2, noGateway: true},
	"pair with groups":     {nodes: 2, groups: 2},
	"three":                {nodes: 3},
	"three with groups":    {nodes: 3, groups: 2},
}

// inEachWorld runs test with each formation and seed, once all slots have owners.
func inEachWorld(t *testing.T, fits func(formation) bool, test func(*world)) {
	for name, f := range formations {
		for seed := uint64(1); seed <= *seeds && fits(f); seed++ {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, f, seed)
					w.await("the first owners", 10*time.Second, func() bool { return w.ownedWithout(nil) })
					test(w)
				})
			})
		}
	}
}

func anyFormation(formation) bool { return true }

// A mishap strikes one host, and returns its repair.
type mishap struct {
	name   string
	strike func(h *host) (repair func())
	// fatal means that the host cannot serve until the repair.
	fatal bool
}

var mishaps = []mishap{
	{"a pulled cable", (*host).unplug, true},
	{"a closed port", func(h *host) func() { return h.set(&h.portClosed) }, false},
	{"a crash", func(h *host) func() { h.kill(); return h.start }, true},
	{"a stop", func(h *host) func() { h.stop(); return h.start }, true},
	{"a pause", func(h *host) func() {
		d := h.w.between(0, 4*time.Second)
		h.pause(d)
		return func() { h.current().awake() }
	}, false},
	{"a pause before a beacon", func(h *host) func() {
		open, a, d := h.set(&h.portClosed), h.current(), h.w.between(time.Millisecond, 2*time.Second)
		h.w.change(func() { a.paths.stall = d })
		return func() { h.w.change(func() { a.paths.stall = 0 }); a.awake(); open() }
	}, false},
	{"a fault", func(h *host) func() { return h.setFitness(Fitness{Class: 8}) }, false},
	{"a bar", func(h *host) func() { return h.setFitness(Fitness{Barred: true}.Bounded()) }, false},
	{"a planned move", func(h *host) func() { h.handOver(); return func() {} }, false},
}

func (h *host) handOver() {
	a, to := h.current(), h.w.other(h)
	for id := slot.ID(1); int(id) <= h.w.groups; id++ {
		a.Groups().Give(id, to.id, "a test")
	}
	if a.leads() {
		fakeRaft{a}.transfer(to)
	}
}

func (h *host) set(flag *bool) (undo func()) {
	h.w.change(func() { *flag = true })
	return func() { h.w.change(func() { *flag = false }) }
}

func (h *host) setFitness(f Fitness) (undo func()) {
	h.w.change(func() { h.fitness = f })
	return func() { h.w.change(func() { h.fitness = Fitness{} }) }
}

// TestOneOwner lets mishaps strike at any moment, also two at once. The world checks the fences.
func TestOneOwner(t *testing.T) {
	inEachWorld(t, anyFormation, func(w *world) {
		strike := func(h *host) (repair func()) {
			m := mishaps[w.pick(len(mishaps))]
			jammed := w.pick(3) == 0
			w.change(func() { h.jammed = jammed; w.tell("%s: %s; a jammed fence: %t", h.name, m.name, jammed) })
			undo := m.strike(h)
			time.Sleep(w.between(0, 50*time.Millisecond<<w.pick(8)))
			return func() {
				undo()
				w.change(func() { h.jammed = false; w.tell("%s: the end of %s", h.name, m.name) })
			}
		}
		for range 40 {
			victim := w.owner(slot.ID(w.pick(w.groups + 1)))
			if victim == nil {
				victim = w.hosts[w.pick(w.nodes)]
			}
			repair := strike(victim)
			if w.pick(3) == 0 {
				strike(w.other(victim))()
			}
			repair()
			time.Sleep(w.between(0, 100*time.Millisecond<<w.pick(8)))
		}
		w.await("owners after the last repair", 10*time.Second, func() bool { return w.ownedWithout(nil) })
	})
}

// TestJammedFence moves the slots away from a host whose fence does not shut. Its successor must wait for the deadline.
func TestJammedFence(t *testing.T) {
	inEachWorld(t, anyFormation, func(w *world) {
		time.Sleep(5 * time.Second)
		h := w.owner(slot.Default)
		h.set(&h.jammed)
		h.handOver()
		w.await("a successor", 10*time.Second, func() bool { return !slices.Contains([]*host{nil, h}, w.owner(slot.Default)) })
	})
}

// settle waits until no trouble is remembered.
func (w *world) settle() { time.Sleep(40*time.Second + w.between(0, time.Second)) }

// TestFailover requires a new owner within two leases of each fatal mishap in a calm cluster.
func TestFailover(t *testing.T) {
	inEachWorld(t, hasGateway, func(w *world) {
		for _, m := range mishaps {
			if !m.fatal {
				continue
			}
			w.settle()
			victim := w.owner(slot.ID(w.pick(w.groups + 1)))
			repair := m.strike(victim)
			w.await("new owners after "+m.name, 2*w.profile.Lease, func() bool { return w.ownedWithout(victim) })
			if time.Sleep(w.between(time.Second, 5*time.Second)); isPair(w.formation) && w.stretched() {
				w.t.Fatal("a permit is longer than a lease")
			}
			repair()
		}
	})
}

// TestReturningHostLeavesTheOwnerAlone boots half of a pair, which is deaf at first, or whose agent stalls.
func TestReturningHostLeavesTheOwnerAlone(t *testing.T) {
	inEachWorld(t, isPair, func(w *world) {
		for range 10 {
			gone := w.hosts[w.pick(2)]
			owner := w.other(gone)
			gone.kill()
			w.await("a lone owner", 10*time.Second, func() bool { return w.ownedWithout(gone) })
			time.Sleep(w.between(4*time.Second, 5*time.Second))
			before := locked(w, func() int { return len(owner.tenures) })
			gone.start()
			if w.pick(3) == 0 {
				hear := gone.set(&gone.deaf)
				time.Sleep(w.between(0, 1500*time.Millisecond))
				hear()
			} else {
				time.Sleep(w.between(0, w.profile.Lease/2))
				if locked(w, func() bool { return gone.agent.paths.claimed }) {
					w.t.Fatal("it claims before it has listened")
				}
				gone.pause(w.between(0, 2*time.Second))
			}
			time.Sleep(8 * time.Second)
			if news := locked(w, func() []Tenure { return owner.tenures[before:] }); len(news) > 0 {
				w.t.Fatalf("%s has stopped serving: %+v", owner.name, news[0])
			}
		}
	})
}

// TestReturnBehindABlockedPort plugs half of a pair into a port that forwards only when both serve.
func TestReturnBehindABlockedPort(t *testing.T) {
	inEachWorld(t, isPair, func(w *world) {
		w.change(func() { w.split = true })
		for _, away := range w.hosts {
			owner, plug := w.other(away), away.unplug()
			w.await("a lone owner", 10*time.Second, func() bool { return w.ownedWithout(away) })
			time.Sleep(time.Second)
			tenures := locked(w, func() int { return len(owner.tenures) })
			forward := away.set(&away.blocked)
			plug()
			time.Sleep(w.between(3*time.Second, 8*time.Second))
			var announced, answered int
			w.change(func() {
				for id := range w.groups + 1 {
					if v := away.agent.voices[id]; away.fence[id] <= now() || v != voice.Sparing {
						w.t.Errorf("behind the port, slot %d is open until %v, with voice %d", id, away.fence[id], v)
					}
				}
				announced, answered = away.agent.announced, owner.agent.announced
			})
			forward()
			time.Sleep(8 * time.Second)
			w.change(func() {
				if away.agent.announced != announced || owner.agent.announced == answered {
					w.t.Errorf("%s has announced %d times, and the owner %d", away.name, away.agent.announced-announced, owner.agent.announced-answered)
				}
				if news := owner.tenures[tenures:]; len(news) > 0 {
					w.t.Errorf("%s has stopped serving: %+v", owner.name, news[0])
				}
			})
		}
	})
}

// TestStalledOwnerSaysSo stalls a lone owner just after its peer has returned, and so claims the VIPs.
func TestStalledOwnerSaysSo(t *testing.T) {
	inEachWorld(t, func(f formation) bool { return f == formation{nodes: 2} }, func(w *world) {
		owner := w.owner(slot.Default)
		gone := w.other(owner)
		gone.kill()
		w.settle()
		before := locked(w, func() int { return len(owner.tenures) })
		gone.start()
		time.Sleep(w.profile.Lease)
		owner.pause(2 * w.profile.Lease)
		time.Sleep(3 * time.Second)
		if end := locked(w, func() Tenure { return owner.tenures[before] }); end.Fall != lease.Stalled {
			w.t.Errorf("its tenure ends with %+v", end)
		}
	})
}
