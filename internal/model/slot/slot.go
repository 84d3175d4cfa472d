// Package slot numbers the groups of VIPs that have one owner. Leases, beacons and fences know a group only by its slot.
package slot

import (
	"iter"
	"math/bits"
)

// An ID is the number of a slot.
type ID uint8

const (
	// Default is the slot of the VIPs outside groups. Its lease is the leader's.
	Default ID = 0
	// Count is the number of slots that can have an owner: Default, and one for each group.
	Count = 33
	// Waiting is the slot of addresses that are changing groups. The fences cover them, and nobody serves them.
	Waiting ID = 63
)

// DefaultName is the name of the group in the slot Default.
const DefaultName = "default"

// A Set is a set of slots.
type Set uint64

// Of returns the set of these slots.
func Of(ids ...ID) (s Set) {
	for _, id := range ids {
		s |= 1 << id
	}
	return s
}

// Has reports whether id is in s.
func (s Set) Has(id ID) bool { return s&(1<<id) != 0 }

// With returns s with or without id.
func (s Set) With(id ID, in bool) Set {
	if in {
		return s | 1<<id
	}
	return s &^ (1 << id)
}

// Groups returns s without Default.
func (s Set) Groups() Set { return s.With(Default, false) }

// All yields the slots in ascending order.
func (s Set) All() iter.Seq[ID] {
	return func(yield func(ID) bool) {
		for rest := uint64(s); rest != 0 && yield(ID(bits.TrailingZeros64(rest))); {
			rest &= rest - 1
		}
	}
}
