package vip

import (
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/timing"
)

// A permitStore replaces the permit with one that lasts until end, and for at most d. It neither waits nor fails.
type permitStore func(end time.Time, d time.Duration)

// A storingFence is a packetFence whose permit may be a store to memory.
type storingFence interface {
	// permitStore returns nil if the fence in use needs a system call. Any goroutine may call the result.
	permitStore() permitStore
}

// A deadline is the end of the lease on its way to the fence. Set and Run share it. Only Run opens and shuts the
// fence. In between, Set itself stores each permit if the fence allows that, and so waits for nothing that Run does.
type deadline struct {
	now     func() time.Duration
	wall    func() time.Time // time.Now except in tests
	lowered notify.Change    // of limit

	mu    sync.Mutex    // never held while something waits
	lease time.Duration // its end, from the newest Set
	limit time.Duration // no permit in the kernel, or on its way there, outlasts this
	store permitStore   // nil: Run writes the permits
	end   time.Duration // of the last permit in store
}

// permitLength returns how long a permit may last if its lease has that much time left. The kernel ends a permit by
// a clock that may run slow by one part in timing.Slew, so the permit is shorter by that much.
func permitLength(left time.Duration) time.Duration {
	return (left - left/timing.Slew).Truncate(time.Millisecond)
}

// set takes a new end of the lease. Two cases are left to Run: a withdrawn lease, because the relay of a planned move
// must come first, and a permit that has ended, because this host may not be the owner any more.
func (d *deadline) set(until time.Duration) (stored bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lease = until
	if stored = d.store != nil && until != 0 && (until < d.limit || d.now() < d.end); stored {
		d.write()
	}
	return stored
}

func (d *deadline) write() {
	wall := d.wall() // read before now, so that a delay between the two shortens the permit
	now := d.now()
	lasts := permitLength(max(d.lease-now, 0))
	d.store(wall.Add(lasts), lasts)
	d.end = now + lasts
	d.setLimit(d.lease)
}

func (d *deadline) setLimit(limit time.Duration) {
	if limit < d.limit {
		d.lowered.Tell()
	}
	d.limit = limit
}

// await returns when no permit outlasts until. If the kernel refuses to shorten one, that takes until it has ended.
func (d *deadline) await(until time.Duration) {
	for giveUp := host.Forever; ; {
		d.mu.Lock()
		limit := d.limit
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

// open stores a permit for the newest lease, and lets set store the next ones until close.
func (d *deadline) open(store permitStore) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lease != 0 {
		d.store = store
		d.write()
	}
}

// stored returns the end of the last permit that was stored, and that of its lease. ok is false after close.
func (d *deadline) stored() (end, lease time.Duration, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.end, d.limit, d.store != nil
}

// close leaves the permit to Run, and reports whether it was open. The last permit stays.
func (d *deadline) close() (wasOpen bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	wasOpen, d.store = d.store != nil, nil
	return wasOpen
}

// begin announces that Run sends a permit to the kernel. It returns until, or the end of the lease if that has shrunk.
func (d *deadline) begin(until time.Duration) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lease != 0 {
		until = min(until, d.lease)
	}
	d.limit = max(d.limit, until)
	return until
}

// done notes that the kernel has replaced its permit with one for a lease that ends at until; 0 = with none.
func (d *deadline) done(until time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.setLimit(until)
}
