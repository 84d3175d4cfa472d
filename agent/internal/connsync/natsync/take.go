package natsync

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
)

const (
	// moveTime is longer than two directors open connections of one slot in a planned move, and than their records travel.
	moveTime = 3 * time.Second
	// maxDeferred is the number of records of one slot that wait for the end of this host's lease.
	maxDeferred = 1 << 15
	// maxRestored limits the timeout of a restored copy, in seconds. A comparison renews it if the owner has the original.
	// Otherwise nothing else would delete it, because IPVS has forgotten the connection.
	maxRestored = 300
)

// Take applies the records that another director has sent.
func (k *Keeper) Take(records []byte) {
	v := k.view.Load()
	for v.table.UsesSNAT() && len(records) > 0 {
		r, rest, err := conntrack.NextRecord(records)
		if records = rest; err != nil {
			k.Missed()
		} else if v.has(r.Translation) {
			k.resume(slot.Of(v.slot(r.Translation)))
			k.mu.Lock()
			k.take(v, r)
			k.mu.Unlock()
		}
	}
}

// take applies a record. Only a lease gives the right to replace and delete. The caller holds k.mu.
func (k *Keeper) take(v *view, r conntrack.Record) {
	id, now := v.slot(r.Translation), k.now()
	switch c, holds := &k.slots[id], k.cfg.Holds(id); {
	case !holds && r.Gone && r.Owner:
		k.touch(r.Translation)
		k.write(id, func(kernel Kernel) error { return kernel.Remove(r.Translation) })
	case r.Gone:
	case !holds:
		k.touch(r.Translation)
		k.put(id, r.Translation, r.Owner)
	case !r.Owner && r.Protocol == unix.IPPROTO_TCP:
		// The next owner opens these while this host relays. Without an entry here, the server's answers are passed on.
		if now-c.deferredAt > moveTime {
			c.deferred, c.deferredAt = nil, now
		}
		if len(c.deferred) < maxDeferred { // a comparison follows the end of the lease
			c.deferred = append(c.deferred, r)
		}
	case !v.held.Has(id) || now-v.since[id] < moveTime: // the last ones of the former owner
		k.put(id, r.Translation, false)
	}
}

// resume applies the deferred records of those slots whose lease has ended. It drops those of a move that has failed.
func (k *Keeper) resume(ids slot.Set) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for id := range ids.All() {
		c := &k.slots[id]
		if len(c.deferred) > 0 && k.now()-c.deferredAt > moveTime {
			c.deferred = nil
		}
		if deferred := c.deferred; len(deferred) > 0 && !k.cfg.Holds(id) {
			c.deferred = nil
			for _, r := range deferred {
				k.put(id, r.Translation, false)
			}
		}
	}
}

// restore gives the kernel a copy back that only the owner may delete.
func (k *Keeper) restore(t conntrack.Translation) {
	k.mu.Lock()
	defer k.mu.Unlock()
	t.Timeout = min(t.Timeout, maxRestored)
	k.put(k.view.Load().slot(t), t, false)
}

// put gives the kernel a copy. A closed connection displaces none: its client may have used the port again, with the next
// owner. The caller holds k.mu.
func (k *Keeper) put(id slot.ID, t conntrack.Translation, force bool) {
	k.write(id, func(kernel Kernel) error {
		if k.local[t.Server.Addr()] { // the connection has its own entry here, as a real server's
			return nil
		}
		return kernel.Put(t, force && !t.Closed())
	})
}

// write changes the kernel, and notes a failure against the slot. The caller holds k.mu.
func (k *Keeper) write(id slot.ID, change func(Kernel) error) {
	kernel, err := k.open()
	if err == nil {
		err = change(kernel)
	}
	if err != nil && k.slots[id].refused.Swap(&refusal{err, k.now()}) == nil {
		k.Missed()
	}
}
