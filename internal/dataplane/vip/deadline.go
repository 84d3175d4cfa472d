package vip

import (
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// A permitStore replaces the permit of a slot. It neither waits nor fails.
type permitStore func(fence.Permit)

// A storingFence is a packetFence whose permit may be a store to memory.
type storingFence interface {
	// permitStore returns nil if the fence in use needs a system call. Any goroutine may call the result.
	permitStore() permitStore
}

// A deadline has the ends of the leases on their way to the fence. Hold and Run share it. Only Run opens and shuts a
// slot. In between, Hold itself stores each permit if the fence allows that, and so waits for nothing that Run does.
type deadline struct {
	now     func() time.Duration
	wall    func() time.Time // time.Now except in tests
	lowered notify.Change    // of a limit

	mu     sync.Mutex // never held while something waits
	store  permitStore
	stores slot.Set // Run writes the permits of the other slots
	of     [slot.Count]struct {
		lease time.Duration // its end, from the newest Hold
		limit time.Duration // no permit in the kernel, or on its way there, outlasts this
		end   time.Duration // of the last permit in store
	}
}

// permitLength returns how long a permit may last if its lease has that much time left. The kernel ends a permit by
// a clock that may run slow by one part in timing.Slew, so the permit is shorter by that much.
func permitLength(left time.Duration) time.Duration {
	return (left - left/timing.Slew).Truncate(time.Millisecond)
}

// set takes a new end of the lease. Two cases are left to Run: a withdrawn lease, because the relay of a planned move
// must come first, and a permit that has ended, because this host may not be the owner any more.
func (d *deadline) set(id slot.ID, until time.Duration) (stored bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := &d.of[id]
	s.lease = until
	if stored = d.stores.Has(id) && until != 0 && (until < s.limit || d.now() < s.end); stored {
		d.write(id)
	}
	return stored
}

func (d *deadline) write(id slot.ID) {
	wall := d.wall() // read before now, so that a delay between the two shortens the permit
	s, now := &d.of[id], d.now()
	lasts := permitLength(max(s.lease-now, 0))
	d.store(fence.Permit{Slot: id, End: wall.Add(lasts), Lasts: lasts})
	s.end = now + lasts
	d.setLimit(id, s.lease)
}

func (d *deadline) setLimit(id slot.ID, limit time.Duration) {
	if limit < d.of[id].limit {
		d.lowered.Tell()
	}
	d.of[id].limit = limit
}

// await returns when no permit of the slot outlasts until. If the kernel refuses to shorten one, that takes until it has ended.
func (d *deadline) await(id slot.ID, until time.Duration) {
	for giveUp := host.Forever; ; {
		d.mu.Lock()
		limit := d.of[id].limit
		if limit <= until {
			d.mu.Unlock()
			return
		}
		lowered := d.lowered.Next()
		d.mu.Unlock()
		now := d.now()
		giveUp = min(giveUp, now+timing.MaxLease)
		left := min(limit, giveUp) - now
		if left <= 0 {
			return
		}
		timer := time.NewTimer(left)
		select {
		case <-lowered:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// open stores a permit for the newest lease of a slot, and lets set store the next ones until close.
func (d *deadline) open(id slot.ID, store permitStore) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.of[id].lease != 0 {
		d.store, d.stores = store, d.stores|slot.Of(id)
		d.write(id)
	}
}

// stored copies the ends of the stored permits and of their leases, and returns the slots between open and close.
func (d *deadline) stored(to *[slot.Count]permit) slot.Set {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id := range d.stores.All() {
		to[id].end, to[id].granted = d.of[id].end, d.of[id].limit
	}
	return d.stores
}

// close leaves the permits of these slots to Run, and reports whether one was open. The last permits stay.
func (d *deadline) close(ids slot.Set) (wasOpen bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	wasOpen, d.stores = d.stores&ids != 0, d.stores&^ids
	return wasOpen
}

// begin announces that Run sends a permit to the kernel. It returns until, or the end of the lease if that has shrunk.
func (d *deadline) begin(id slot.ID, until time.Duration) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := &d.of[id]
	if s.lease != 0 {
		until = min(until, s.lease)
	}
	s.limit = max(s.limit, until)
	return until
}

// done notes that the kernel has replaced a slot's permit with one for a lease that ends at until; 0 = with none.
func (d *deadline) done(id slot.ID, until time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.setLimit(id, until)
}

// permitsAfter reports whether a permit may outlast t.
func (d *deadline) permitsAfter(t time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.of {
		if s.limit > t {
			return true
		}
	}
	return false
}
