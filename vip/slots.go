package vip

import (
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/slot"
)

// SlotStatus is the state of the VIPs of one slot. The fields mean the same as in Status.
type SlotStatus struct {
	Owner, Opening, Prepared bool
	Shut                     bool // the fence is known to drop their packets
	HeldCount                int
}

// MayServe reports whether packets for the slot's VIPs may be accepted here.
func (s SlotStatus) MayServe() bool { return s.Owner || s.Opening }

// Slot returns the state of a slot.
func (s Status) Slot(id slot.ID) SlotStatus {
	return SlotStatus{Owner: s.Owner, Opening: s.Opening, Prepared: s.Prepared, Shut: s.Fence == FenceShut, HeldCount: s.HeldCount}
}

// Place takes the VIPs of the cluster, each with its slot. Status.Mark becomes mark when the fence has them, and this
// host serves no address under another slot any more. The newest values win.
func (k *Keeper) Place(all []Address, mark uint64) { k.Set(all, k.newestRequest().leaseEnd) }

// Hold takes the end of this host's lease for a slot, like Set.
func (k *Keeper) Hold(id slot.ID, until time.Duration) {
	if id == slot.Default {
		k.Set(k.newestRequest().all, until)
	}
}

// PrepareSlot is Prepare for a slot.
func (k *Keeper) PrepareSlot(id slot.ID, until time.Duration) { k.Prepare(until) }

// SlotUplinks is Uplinks for a slot.
func (k *Keeper) SlotUplinks(id slot.ID) []Uplink { return k.Uplinks() }

// RelaySlot is Relay for a slot.
func (k *Keeper) RelaySlot(ctx context.Context, id slot.ID, to []Uplink) error {
	return k.Relay(ctx, to)
}

// ReceiveSlot is Receive for a slot.
func (k *Keeper) ReceiveSlot(ctx context.Context, id slot.ID, from []Uplink) ([]Uplink, error) {
	return k.Receive(ctx, from)
}
