package vip

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// allSlots has the slots that can have an owner.
const allSlots slot.Set = 1<<slot.Count - 1

// request holds the newest arguments of Place, Hold and PrepareSlot.
type request struct {
	all     []Address
	version uint64 // of all; 0 = Place has not been called
	mark    uint64
	leases  [slot.Count]lease
	server  *RealServer // nil = SetRealServer has not been called
}

// A lease is the part of a request that concerns one slot.
type lease struct {
	end          time.Duration
	since        time.Duration // this host has had a lease without a break since then
	early        time.Duration // see earlyRelease
	wake         time.Duration // Run has nothing to do for a stored permit before then: see rest
	prepareUntil time.Duration // see Prepare
	keepUntil    time.Duration // see Receive
}

// last returns when this host must have removed the VIPs of the slot.
func (l lease) last() time.Duration { return max(l.end, l.prepareUntil, l.keepUntil) }

// end returns when this host must have removed all its VIPs.
func (r *request) end() (end time.Duration) {
	for i := range r.leases {
		end = max(end, r.leases[i].last())
	}
	return end
}

// at returns the slots for which this host has a lease at now, and the others for which it expects one.
func (r *request) at(now time.Duration) (leased, expected slot.Set) {
	for i := range r.leases {
		if now < r.leases[i].end {
			leased |= 1 << i
		} else if now < r.leases[i].last() {
			expected |= 1 << i
		}
	}
	return leased, expected
}

// Set takes the VIPs of the cluster and the end of this host's lease, as time since boot. The host
// is the owner of the VIPs until then. Zero, or a time in the past, means that it is not the owner.
// The newest values win. To renew the lease, call Set again before it ends.
//
// With the BPF fence, Set itself renews the owner's permit. If until is earlier than before but not zero, Set
// returns when no packet can pass after until any more: with nftables, that takes a transaction.
func (k *Keeper) Set(all []Address, until time.Duration) {
	k.mu.Lock()
	k.holdAndUnlock(slot.Default, until, k.request.list(all))
}

// Place takes the VIPs of the cluster, each with its slot. Status.Mark becomes mark when the fence has them, and this
// host serves no address under another slot any more. The newest values win.
func (k *Keeper) Place(all []Address, mark uint64) {
	k.mu.Lock()
	changed := k.request.list(all) || mark != k.request.mark
	k.request.mark = mark
	k.mu.Unlock()
	if changed {
		k.wake.Send()
	}
}

// list takes the VIPs, and reports whether they have changed.
func (r *request) list(all []Address) bool {
	if r.version != 0 && slices.Equal(all, r.all) {
		return false
	}
	r.all = slices.Clone(all)
	r.version++
	return true
}

// Hold takes the end of this host's lease for a slot, like Set. The lease counts from the first Place on. Nobody can
// hold slot.Waiting.
func (k *Keeper) Hold(id slot.ID, until time.Duration) {
	if id < slot.Count {
		k.mu.Lock()
		k.holdAndUnlock(id, until, false)
	}
}

// holdAndUnlock is the rest of Hold. It wakes Run if wake is set, or if Run has to act on the lease.
func (k *Keeper) holdAndUnlock(id slot.ID, until time.Duration, wake bool) {
	var glance func()
	if l := &k.request.leases[id]; until != l.end { // a standby passes the same value many times a second
		now, renewed := k.now(), until > l.end
		if until == 0 {
			l.prepareUntil, l.keepUntil = 0, 0 // the lease that Prepare expected has come and gone
		}
		if now >= l.end {
			l.since = now
		}
		l.end, l.early = until, min(earlyRelease, (until-now)/2)
		l.wake = until - max(l.early, (until-now)/5) // before nextCheck and nextRefresh
		if stored := k.guard.deadline.set(id, until); stored && renewed && k.rest.allows(id, until) {
			glance = k.rest.extend(&k.request, now)
		} else if q := k.quiet[id]; !renewed || until > q.longest || now >= q.until {
			wake = true
		}
	}
	k.mu.Unlock()
	if wake {
		k.wake.Send()
	}
	if glance != nil {
		glance()
	}
	if until != 0 {
		k.guard.deadline.await(id, until)
	}
}

// SetRealServer says for which VIPs this host is also a real server. The newest value wins.
func (k *Keeper) SetRealServer(r RealServer) {
	k.mu.Lock()
	changed := k.request.server == nil || !r.Equal(*k.request.server)
	if changed {
		k.request.server = &r
		k.hostChanged = true // requests a scan
	}
	k.mu.Unlock()
	if changed {
		k.wake.Send()
	}
}

// Prepare tells the Keeper that this host may become the owner before until, a time since boot. The
// Keeper adds the VIPs in advance, behind the shut fence, because adding hundreds of addresses takes
// a while. Without a reliable fence Prepare has no effect. The newest value wins.
func (k *Keeper) Prepare(until time.Duration) { k.PrepareSlot(slot.Default, until) }

// PrepareSlot is Prepare for a slot.
func (k *Keeper) PrepareSlot(id slot.ID, until time.Duration) {
	if !k.guard.enabled || id >= slot.Count {
		return
	}
	k.mu.Lock()
	k.request.leases[id].prepareUntil = until
	k.mu.Unlock()
	k.wake.Send()
}

// newestRequest returns the newest request, without the leases that Run has released early. It belongs to Run.
func (k *Keeper) newestRequest() request {
	k.mu.Lock()
	r := k.request
	k.mu.Unlock()
	for i := range r.leases {
		if l := &r.leases[i]; l.end == k.released[i] || r.version == 0 {
			l.end = 0
		}
	}
	return r
}

// requested returns request.at for the newest request.
func (k *Keeper) requested() (leased, expected slot.Set) {
	r := k.newestRequest()
	return r.at(k.now())
}
