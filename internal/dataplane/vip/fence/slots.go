package fence

import (
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// Slots has the addresses that a fence covers, each with its slot. The addresses of a slot share a permit. Nothing opens
// slot.Waiting.
type Slots map[netip.Addr]slot.ID

// A Permit lets the packets of a slot pass until the wall clock reaches End, and for at most Lasts from now. It belongs
// to the slot, and so also opens an address that enters the slot later.
type Permit struct {
	Slot  slot.ID
	End   time.Time
	Lasts time.Duration
}

// everySlot has all slots that can have a permit.
const everySlot slot.Set = 1<<slot.Count - 1

// inDefault puts addresses into slot.Default.
func inDefault(addrs []netip.Addr) Slots {
	vips := make(Slots, len(addrs))
	for _, a := range addrs {
		vips[a] = slot.Default
	}
	return vips
}

// Used returns the slots that have an address, or slot.Default if none has.
func (s Slots) Used() (used slot.Set) {
	for _, id := range s {
		used = used.With(min(id, slot.Waiting), true)
	}
	return max(used, slot.Of(slot.Default))
}

// without returns the addresses that other lacks.
func (s Slots) without(other Slots) (addrs []netip.Addr) {
	for a := range s {
		if _, there := other[a]; !there {
			addrs = append(addrs, a)
		}
	}
	return addrs
}
