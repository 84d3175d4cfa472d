package serving

import (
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
		for _, h := range w.hosts {
			for _, until := range h.fence {
				if until > now()+w.profile.Lease {
					return true
				}
			}
		}
		return false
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
