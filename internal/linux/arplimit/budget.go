package arplimit

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// ErrNoRoom means that a frame would have had to wait for too long.
var ErrNoRoom = errors.New("the limit on ARP frames (vip.arp_limit) leaves no room for all questions now")

// A Budget has the frames of all interfaces of an agent, by their index. A nil Budget allows everything. The methods are
// safe for concurrent use, and only Await waits.
type Budget struct {
	configured func() int
	began      time.Time

	mu      sync.Mutex
	vips    map[int]int
	windows map[int]*window
}

// New returns a Budget that follows configured, which returns the frames a second, or 0 for the default. It must not block.
func New(configured func() int) *Budget {
	return &Budget{configured: configured, began: time.Now(), windows: map[int]*window{}}
}

// limit returns the frames a second for an interface with that many VIPs, or 0 for any number.
func (b *Budget) limit(vips int) int {
	configured := b.configured()
	if vips > FewVIPs {
		return configured
	}
	return min(cmp.Or(configured, Default), Default)
}

// SetVIPs says how many IPv4 VIPs each interface has, whichever director owns them. The Budget keeps the map.
func (b *Budget) SetVIPs(vips map[int]int) {
	if b == nil {
		return
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.vips = vips
	now := time.Since(b.began)
	maps.DeleteFunc(b.windows, func(_ int, w *window) bool { // interfaces come and go
		return len(w.frames) == 0 || w.frames[len(w.frames)-1].end <= now
	})
}

// For returns the Budget for probes about that many VIPs, which SetVIPs may not know yet. That is nil if so many have no limit.
func (b *Budget) For(vips int) *Budget {
	if b == nil || b.limit(vips) == 0 {
		return nil
	}
	return b
}

// Take counts a frame and returns 0 if it may be sent now. Otherwise it returns when to ask again.
func (b *Budget) Take(index int, c Class) time.Duration {
	return b.ask(index, c, func(w *window, now, wait time.Duration) {
		if wait == 0 {
			w.add(now, c)
		}
	})
}

// TakeTwo counts a frame that is sent now and one that follows within gap. It counts neither unless both have room. If they
// are Urgent, repeats then pause for a second, within which the caller is expected to try again.
func (b *Budget) TakeTwo(index int, c Class, gap time.Duration) (ok bool) {
	ok = true
	b.ask(index, c, func(w *window, now, _ time.Duration) {
		trial := *w
		trial.frames = slices.Clone(w.frames)
		trial.add(now+gap, c)

		vips := b.vips[index]
		if ok = trial.wait(now, c, b.limit(vips), vips) == 0; ok {
			trial.add(now, c)
			*w = trial
		} else if c == Urgent {
			w.probeWaits = now + time.Second
		}
	})
	return ok
}

// HasRoom reports whether Take would return 0.
func (b *Budget) HasRoom(index int, c Class) bool {
	return b.ask(index, c, func(*window, time.Duration, time.Duration) {}) == 0
}

// Count counts a frame that is sent in any case.
func (b *Budget) Count(index int, c Class) {
	b.ask(index, c, func(w *window, now, _ time.Duration) { w.add(now, c) })
}

// Await is Take for a probe, and waits for room. It returns ErrNoRoom as soon as there can be none by the deadline, unless
// that is zero.
func (b *Budget) Await(ctx context.Context, index int, c Class, deadline time.Time) error {
	for {
		wait := b.ask(index, c, func(w *window, now, wait time.Duration) {
			if wait == 0 {
				w.add(now, c)
			} else {
				w.probeWaits = now + wait + slack
			}
		})
		switch {
		case wait == 0:
			return nil
		case !deadline.IsZero() && time.Until(deadline) < wait:
			return ErrNoRoom
		case !notify.Sleep(ctx, wait):
			return ctx.Err()
		}
	}
}

// ask returns how long a frame must wait. If the interface has a limit, it lets record change the window in the same step.
func (b *Budget) ask(index int, c Class, record func(w *window, now, wait time.Duration)) time.Duration {
	if b == nil {
		return 0
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	limit := b.limit(b.vips[index])
	if limit == 0 {
		return 0
	}

	w := b.windows[index]
	if w == nil {
		w = &window{}
		b.windows[index] = w
	}
	now := time.Since(b.began)
	wait := w.wait(now, c, limit, b.vips[index])
	record(w, now, wait)
	return wait
}
