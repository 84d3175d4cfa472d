package fsm

import "github.com/ipvs-ha/ipvs-ha/internal/slot"

// Slots returns the slots of the groups with one owner, and the addresses that are changing groups. It is nil if there
// are neither, and the same pointer for as long as they do not change.
func (s State) Slots() *slot.Map { return s.slots }
