package natsync

import (
	"cmp"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

const (
	// moveTime is longer than two directors open connections of one slot in a planned move, and than their records travel.
	moveTime = 3 * time.Second
	// maxDeferred is the number of records of one slot that wait for the end of this host's lease.
	maxDeferred = 1 << 15
	// maxRestored limits the timeout of a restored copy, in seconds. A comparison renews it if the owner has the original.
	// Otherwise nothing else would delete it, because IPVS has forgotten the connection.
	maxRestored = 300
	// minHalfClosed is the least timeout of a half-closed copy, in seconds. Packets may keep its original alive, whose own
	// timeout is too short to last until the next comparison. The owner reports its end.
	minHalfClosed = 300
)

// Take applies the records that another director has sent. A call without any announces a planned move to this host.
func (k *Keeper) Take(records []byte) {
	if len(records) == 0 {
		k.Arrive()
	}
	for v := k.view.Load(); v.table.UsesSNAT() && len(records) > 0; {
		var err error
		if records, err = k.batch(v, records, func(r conntrack.Record) error { k.take(v, r); return nil }); err != nil {
			k.Missed()
		}
	}
}

// batch calls each with k.mu for the first few records, if they belong to the table. It returns the remaining ones.
func (k *Keeper) batch(v *view, records []byte, each func(conntrack.Record) error) (rest []byte, err error) {
	k.mu.Lock()
	defer k.unlock()
	for n := 0; n < conntrack.MaxChanges && len(records) > 0 && err == nil; n++ {
		var r conntrack.Record
		if r, records, err = conntrack.NextRecord(records); err == nil && v.has(r.Translation) {
			if r.HalfClosed() {
				r.Timeout = max(r.Timeout, minHalfClosed)
			}
			err = each(r)
		}
	}
	return records, err
}

// take applies a record. Only a lease gives the right to replace and delete. The caller holds k.mu.
func (k *Keeper) take(v *view, r conntrack.Record) {
	id := v.slot(r.Translation)
	k.resumeSlot(id)
	switch c, holds := &k.slots[id], k.cfg.Holds(id); {
	case !holds && r.Gone && r.Owner:
		k.touch(r.Translation)
		k.queue(r.Translation, conntrack.Remove)
	case r.Gone:
	case !holds && r.Owner:
		k.touch(r.Translation)
		k.queue(r.Translation, conntrack.Force)
	case !holds:
		k.touch(r.Translation)
		k.queue(r.Translation, conntrack.Offer)
	case !r.Owner && r.Protocol == unix.IPPROTO_TCP:
		// The next owner opens these while this host relays. Without an entry here, the server's answers are passed on.
		c.deferredAt = k.now()
		if len(c.deferred) < maxDeferred { // a comparison follows the end of the lease
			c.deferred = append(c.deferred, r)
		}
	case !v.held.Has(id) || k.now()-v.since[id] < moveTime: // the last ones of the former owner
		k.queue(r.Translation, conntrack.Offer)
	}
}

// resume applies the deferred records of those slots whose lease has ended. It drops those of a move that has failed.
func (k *Keeper) resume(ids slot.Set) {
	k.mu.Lock()
	defer k.unlock()
	for id := range ids.All() {
		k.resumeSlot(id)
	}
}

func (k *Keeper) resumeSlot(id slot.ID) {
	c := &k.slots[id]
	if len(c.deferred) > 0 && k.now()-c.deferredAt > moveTime {
		c.deferred = nil
	}
	if deferred := c.deferred; len(deferred) > 0 && !k.cfg.Holds(id) {
		c.deferred = nil
		for _, r := range deferred {
			k.queue(r.Translation, conntrack.Offer)
		}
	}
}

// restore gives the kernel the copy of an open connection back, which only the owner may delete.
func (k *Keeper) restore(t conntrack.Translation) {
	k.mu.Lock()
	defer k.unlock()
	if t = k.recent.update(t, k.now()); t.Timeout > conntrack.Expiring && t.State == t.CopyState() && !t.Closed() {
		t.Timeout = min(t.Timeout, maxRestored)
		k.queue(t, conntrack.Offer)
	}
}

// queue notes a change of the kernel. A closed connection displaces none: its client may have used the port again, with
// the next owner. The caller holds k.mu, and releases it with unlock.
func (k *Keeper) queue(t conntrack.Translation, a conntrack.Action) {
	if t.Closed() && a != conntrack.Remove {
		a = conntrack.Offer
	}
	k.queued = append(k.queued, conntrack.Change{Translation: t, Action: a})
}

// unlock makes the queued changes, notes each failure against its slot, and releases k.mu.
func (k *Keeper) unlock() {
	defer k.mu.Unlock()
	changes := k.queued
	if k.queued = k.queued[:0]; len(changes) == 0 {
		return
	}
	v, now := k.view.Load(), k.now()
	kernel, err := k.open()
	if err == nil {
		changes = slices.DeleteFunc(changes, func(c conntrack.Change) bool {
			return c.Action != conntrack.Remove && k.local[c.Server.Addr()] // the connection has its own entry here, as a real server's
		})
		moving := k.during(&k.arriving) || k.during(&k.leaving) // packets then make entries here
		for i := range changes {
			c := &changes[i]
			// Only the owner tells of an end. Any other Offer may meet the entries of a former or a next owner.
			if hint := k.recent.hint(c, now); !moving && (c.Action != conntrack.Offer || c.Closed()) {
				c.Hint = hint
			}
		}
		kernel.Apply(changes)
	}
	for i := range changes {
		c := &changes[i]
		k.recent.note(c, now)
		if err := cmp.Or(err, c.Err); err != nil && k.slots[v.slot(c.Translation)].refused.Swap(&refusal{err, now}) == nil {
			k.Missed()
		}
	}
}
