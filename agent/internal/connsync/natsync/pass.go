package natsync

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/conntrack"
)

// A census is what a pass has left in the kernel's table.
type census struct {
	pools    map[pool]*ports
	closed   [closedFor + 1]int // by the seconds that they have left
	halfOpen int
	evicted  int // half-open entries
}

// ports are those of one pool that are in use.
type ports struct{ all, open int }

// handshakes returns the number of half-open entries that the pass has met.
func (c *census) handshakes() int { return c.halfOpen + c.evicted }

func (c *census) add(t conntrack.Translation) {
	p := pool{target{t.Protocol, t.Server}, t.Source.Addr()}
	used := c.pools[p]
	if used == nil {
		used = &ports{}
		c.pools[p] = used
	}

	used.all++
	if t.Closed() {
		c.closed[min(t.Timeout, closedFor)]++
		return
	}

	used.open++
	if t.HalfOpen() {
		c.halfOpen++
	}
}

// walk passes over the kernel's table, and tells f whether each translation belongs to v. It counts those that do and
// that f keeps, and assures the UDP flows whose event was lost.
func walk(ctx context.Context, kernel Kernel, v *view, f func(t conntrack.Translation, ours bool) (kept bool, err error)) (*census, error) {
	c := &census{pools: map[pool]*ports{}}
	return c, kernel.Each(func(t conntrack.Translation) error {
		if err := ctx.Err(); err != nil {
			return err
		}

		ours := v.has(t)
		if ours && t.Protocol == unix.IPPROTO_UDP && !t.Assured {
			if err := kernel.Assure(t); err != nil {
				return err
			}
		}

		kept, err := f(t, ours)
		if ours && kept {
			c.add(t)
		} else if ours && t.HalfOpen() {
			c.evicted++
		}
		return err
	})
}

// sweep makes a pass that evicts what e takes, and deletes the translations that only the services in before have.
func (k *Keeper) sweep(ctx context.Context, kernel Kernel, v *view, before *services, e eviction) (*census, error) {
	var timeouts conntrack.HandshakeTimeouts
	if e.halfOpen {
		timeouts = conntrack.ReadHandshakeTimeouts()
	}
	waited := func(t conntrack.Translation) time.Duration {
		if !e.halfOpen || v.held.Has(v.slot(t)) || k.during(&k.arriving) {
			return timeouts.Age(t)
		}
		return handshakeTime // the owner's next record makes a new copy
	}

	// A failure leaves the entry, which the next pass meets again.
	var evicted []conntrack.Change
	flush := func() {
		kernel.Apply(evicted)
		evicted = evicted[:0]
	}
	defer flush()

	return walk(ctx, kernel, v, func(t conntrack.Translation, ours bool) (bool, error) {
		if !ours && before.has(t) && !k.view.Load().has(t) {
			return false, kernel.Remove(t)
		}
		if !ours || !t.Spare() || !e.takes(t, waited(t)) {
			return true, nil
		}

		if evicted = append(evicted, conntrack.Change{Translation: t, Action: conntrack.Evict}); len(evicted) == conntrack.MaxChanges {
			flush()
		}
		return false, nil
	})
}

// count counts the kernel's table.
func (k *Keeper) count() (f fill, err error) {
	kernel, err := k.opened()
	if err == nil {
		f.entries, f.limit, err = kernel.Count()
	}
	f.halfOpen = k.HalfOpen()
	return f, err
}

// tend measures the limits, and tells r. Without the census of a comparison, it makes a pass of its own.
func (k *Keeper) tend(ctx context.Context, v *view, before *services, r *room, f fill, c *census) (report, error) {
	kernel, err := k.opened()
	if err != nil {
		r.passed(nil, f, k.now())
		return report{}, err
	}

	if local, err := k.cfg.Local(); err == nil { // otherwise the last ones do
		k.mu.Lock()
		k.local = local
		k.mu.Unlock()
	}

	if began := k.now(); c == nil {
		c, err = k.sweep(ctx, kernel, v, before, r.plan(f, began))
		r.took = k.now() - began
	}
	if err == nil {
		f, err = k.count()
	}
	if err != nil {
		r.passed(nil, f, k.now())
		return report{}, fmt.Errorf("read the conntrack table: %w", err)
	}

	k.handshakes.halfOpen.Store(int64(c.halfOpen))
	r.passed(c, f, k.now())
	return c.report(v, f, k.meter.rates(k.now())), nil
}
