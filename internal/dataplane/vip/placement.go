package vip

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A placement says which slot each VIP is in. The zero value is that before the first Place.
type placement struct {
	version uint64 // of the request
	slots   map[netip.Addr]slot.ID
	inUse   slot.Set
}

func newPlacement(all []Address, version uint64) placement {
	p := placement{version: version, slots: make(map[netip.Addr]slot.ID, len(all))}
	for _, a := range slices.Backward(all) { // as in makePlan, the first of two entries counts
		p.slots[a.Addr()] = slot.Waiting
		if a.Slot < slot.Count {
			p.slots[a.Addr()], p.inUse = a.Slot, p.inUse|slot.Of(a.Slot)
		}
	}
	return p
}

// of returns the slot of an address. Nobody may serve one that is no VIP any more.
func (p *placement) of(a netip.Addr) slot.ID {
	if id, ok := p.slots[a]; ok || p.version == 0 {
		return id
	}
	return slot.Waiting
}

// assign returns the addresses, each in its slot.
func (p *placement) assign(addrs []netip.Addr) fence.Slots {
	slots := make(fence.Slots, len(addrs))
	for _, a := range addrs {
		slots[a] = p.of(a)
	}
	return slots
}

// place moves the addresses that the fence covers to their newest slots. That needs no scan, which may wait for
// seconds. From then on, no older plan adds or renews an address under its former slot.
func (k *Keeper) place() {
	r := k.newestRequest()
	if r.version == k.guard.placement.version {
		return
	}
	k.guard.place(newPlacement(r.all, r.version))
	for a := range k.heldFor {
		if id := k.slotOf(a); k.owned.Has(id) {
			k.heldFor[a], k.heldList = id, nil
		}
	}
	if k.owned != 0 {
		k.trackForeign()
	}
}

func (k *Keeper) slotOf(a netip.Addr) slot.ID { return k.guard.placement.of(a) }

// owns reports whether this host is the owner of a's slot.
func (k *Keeper) owns(a netip.Addr) bool { return k.owned.Has(k.slotOf(a)) }

// confirm notes the version of the placement once no address can pass under another slot.
func (k *Keeper) confirm() {
	switch g := &k.guard; {
	case k.confirmed == g.placement.version:
	case !g.replaced && k.now() < k.inheritedEnd: // the permits of the previous process
	case !g.built && (g.deadline.permitsAfter(k.now()) || k.relay.receives != 0): // the kernel may have the former slots
	case k.mayHaveStrays() && !(g.dependable() && g.reliable()):
	default:
		k.confirmed = g.placement.version
	}
}

// confirmWithoutScan is confirm for a placement that has no new address, which only a scan would add to the fence.
func (k *Keeper) confirmWithoutScan() {
	if k.held == nil || k.confirmed == k.guard.placement.version {
		return
	}
	for a := range k.guard.placement.slots {
		if !k.guard.covers(a) && !k.plan.foreign[a] {
			return
		}
	}
	k.confirm()
}

// newestMark returns the value for Status.Mark.
func (k *Keeper) newestMark() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.confirmed == k.request.version {
		return k.request.mark
	}
	return k.status.Mark
}

// mayHaveStrays reports whether the host may have an address that it got for another slot, or from the previous process.
func (k *Keeper) mayHaveStrays() bool {
	for a, id := range k.heldFor {
		if id == slot.Waiting || id != k.slotOf(a) {
			return true
		}
	}
	listed := leftovers{suspects: k.guard.placement.slots, end: k.inheritedEnd} // there may have been no fence to tell of them
	return k.held == nil || len(listed.in(k.plan, k.now())) > 0
}
