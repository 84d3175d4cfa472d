package natsync

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
)

// A census is what a pass has left in the kernel's table.
type census struct {
	pools    map[pool]*ports
	closed   [closedFor + 1]int // by the seconds that they have left
	halfOpen int
	evicted  int // half-open translations
	foreign  int // other entries that the kernel would evict, if the pass has listed them
}

// ports are those of one pool that are in use.
type ports struct {
	all, open int
	evicted   int // half-open entries
}

func poolOf(t conntrack.Translation) pool { return pool{target{t.Protocol, t.Server}, t.Source.Addr()} }

func (c *census) portsOf(t conntrack.Translation) *ports {
	p := poolOf(t)
	used := c.pools[p]
	if used == nil {
		used = &ports{}
		c.pools[p] = used
	}
	return used
}

// handshakes returns the number of half-open entries that the pass has met.
func (c *census) handshakes() int { return c.halfOpen + c.evicted }

// addOther counts an entry that does not belong to the services.
func (c *census) addOther(t conntrack.Translation) {
	if t.Closed() {
		c.closed[min(t.Timeout, closedFor)]++
	} else if !t.Assured {
		c.foreign++
	}
}

func (c *census) add(t conntrack.Translation) {
	used := c.portsOf(t)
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

// walk passes over the kernel's translations, or over all its entries, and tells f whether each belongs to v. It counts
// those that f keeps, and assures the UDP flows whose event was lost.
func walk(ctx context.Context, kernel Kernel, v *view, all bool, f func(t conntrack.Translation, ours bool) (kept bool, err error)) (*census, error) {
	c := &census{pools: map[pool]*ports{}}
	list := kernel.Each
	if all {
		list = kernel.EachEntry
	}

	return c, list(func(t conntrack.Translation) error {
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
		switch {
		case kept && ours:
			c.add(t)
		case kept && all:
			c.addOther(t)
		case ours && t.HalfOpen():
			c.evicted++
			c.portsOf(t).evicted++
		}
		return err
	})
}

// sweep makes a pass that evicts what e takes, and deletes the translations that only the services in before have.
func (k *Keeper) sweep(ctx context.Context, kernel Kernel, v *view, before *services, e eviction) (*census, error) {
	var timeouts conntrack.SpareTimeouts
	if e.crowded || len(e.pools) > 0 {
		timeouts = conntrack.ReadSpareTimeouts()
	}
	unused := func(t conntrack.Translation, ours bool) bool {
		isCopy := ours && !v.held.Has(v.slot(t)) && !k.during(&k.arriving) // the owner's next record makes it anew
		return isCopy || timeouts.Silence(t) >= minSilence
	}

	// A failure leaves the entry, which the next pass meets again.
	var evicted []conntrack.Change
	flush := func() {
		kernel.Apply(evicted)
		evicted = evicted[:0]
	}
	defer flush()

	return walk(ctx, kernel, v, e.crowded, func(t conntrack.Translation, ours bool) (bool, error) {
		if !ours && before.has(t) && !k.view.Load().has(t) {
			return false, kernel.Remove(t)
		}

		if !t.Spare() || !unused(t, ours) || !e.takes(t) {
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
	f.halfOpen = k.handshakes.count()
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
	k.foreign.Store(int64(c.foreign))
	r.passed(c, f, k.now())
	return c.report(v, f, k.meter.rates(k.now())), nil
}
