package fsm

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Directors learn of a new table at different times, and each slot has its own lease. An address that changes slots
// could therefore have two owners. So it waits, and nobody serves it, until all directors have let go of it.

// maxWaiting limits the addresses that wait. One change adds at most half as many. Only an automatic rollback may
// exceed it.
const maxWaiting = 4 * ipvs.MaxGroupVIPs

// Slots returns the slots of the groups with one owner, and the addresses that are changing groups. It is nil if there
// are neither, and the same pointer for as long as they do not change.
func (s State) Slots() *slot.Map { return s.slots }

// Regrouped returns the sorted addresses that enter or leave a group with one owner between before and s, which
// follows from it. They have to wait. Those of a renamed group do not.
func (s State) Regrouped(before State) []netip.Addr {
	if s.slots == before.slots {
		return nil
	}
	var moved []netip.Addr
	for _, g := range slices.Concat(before.table.Owned(), s.table.Owned()) {
		for _, a := range g.VIPs {
			if before.slots.Home(a) != s.slots.Home(a) {
				moved = append(moved, a)
			}
		}
	}
	return sorted(moved)
}

func sorted(list []netip.Addr) []netip.Addr {
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.Compact(list)
}

// withSlots returns s, whose table has replaced that of before, with the slots of that table.
func (s State) withSlots(before State) State {
	if s.table.Groups().Equal(before.table.Groups()) {
		return s
	}
	names := assign(before.slots, s.table.Owned())
	s.slots = s.newSlots(names, nil, 0)
	waiting, since := before.slots.Waiting(), before.slots.Since()
	if moved := s.Regrouped(before); len(moved) > 0 {
		waiting, since = sorted(append(moved, waiting...)), s.index
	} else if names == namesOf(before.slots) {
		s.slots = before.slots
		return s
	}
	s.slots = s.newSlots(names, waiting, since)
	return s
}

// assign gives each group a slot. A group keeps its slot, and so its owner, also under a new name. A new group avoids
// the slots that this change frees, whose leases may still be held.
func assign(before *slot.Map, groups ipvs.Groups) (names [slot.Count]string) {
	choices := []func(ipvs.Group, slot.ID) bool{
		func(g ipvs.Group, id slot.ID) bool { return before.Name(id) == g.Name },
		func(g ipvs.Group, id slot.ID) bool {
			return slices.ContainsFunc(g.VIPs, func(a netip.Addr) bool { return before.Home(a) == id })
		},
		func(_ ipvs.Group, id slot.ID) bool { return before.Name(id) == "" },
		func(ipvs.Group, slot.ID) bool { return true },
	}
	for _, fits := range choices {
		for _, g := range groups {
			for id := slot.Default + 1; id < slot.Count && !slices.Contains(names[:], g.Name); id++ {
				if names[id] == "" && fits(g, id) {
					names[id] = g.Name
				}
			}
		}
	}
	return names
}

// namesOf returns the group in each slot but the default one.
func namesOf(m *slot.Map) (names [slot.Count]string) {
	for id := range m.InUse().Groups().All() {
		names[id] = m.Name(id)
	}
	return names
}

// newSlots returns the Map for the table of s. names must have each of its groups with one owner.
func (s State) newSlots(names [slot.Count]string, waiting []netip.Addr, since uint64) *slot.Map {
	homes := map[netip.Addr]slot.ID{}
	for _, g := range s.table.Owned() {
		id := slot.ID(slices.Index(names[:], g.Name))
		for _, a := range g.VIPs {
			homes[a] = id
		}
	}
	if len(homes) == 0 && len(waiting) == 0 {
		return nil
	}
	return slot.NewMap(names, homes, waiting, since)
}

// checkWaiting refuses s, which r has made of before, if too many addresses would wait.
func (s State) checkWaiting(before State, r Request) error {
	undo, _ := r.(Rollback)
	if n := len(s.slots.Waiting()); n > maxWaiting && !undo.Unconfirmed && len(s.Regrouped(before)) > 0 {
		return fmt.Errorf("%d addresses would be changing groups at once, the limit is %d; ipvs-ha status says for which director the earlier ones wait", n, maxWaiting)
	}
	return nil
}

// Placed is a Request that ends the wait of the addresses which are changing groups. Its value is the Since of the
// Slots that every director has confirmed. The state ignores it after a later change that made an address wait.
type Placed uint64

func (p Placed) check(Command) error {
	if p == 0 {
		return errors.New("the end of a wait names no change")
	}
	return nil
}

func (p Placed) level() int { return levelOwners }

func (p Placed) apply(s State, _ Command, _ *Result) (State, error) {
	if s.slots.Since() == uint64(p) {
		s.slots = s.newSlots(namesOf(s.slots), nil, 0)
	}
	return s, nil
}

// storedSlots is a Map in snapshots and digests. The table has the rest.
type storedSlots struct {
	Groups  map[string]slot.ID `json:"groups,omitempty"`
	Waiting []netip.Addr       `json:"waiting,omitempty"`
	Since   uint64             `json:"since,omitempty"`
}

func (s State) storedSlots() storedSlots {
	if s.slots == nil {
		return storedSlots{}
	}
	stored := storedSlots{Groups: map[string]slot.ID{}, Waiting: s.slots.Waiting(), Since: s.slots.Since()}
	for id := range s.slots.InUse().Groups().All() {
		stored.Groups[s.slots.Name(id)] = id
	}
	return stored
}

// slotsSection keeps the slots in the first line of a snapshot.
var slotsSection = section{
	head: func(s State, head *snapshotHead) { head.Slots = s.storedSlots() },
	read: func(s *State, head snapshotHead, _ *lineReader) error {
		var names [slot.Count]string
		stored := head.Slots
		for _, g := range s.table.Owned() {
			id := stored.Groups[g.Name]
			if id == slot.Default || id >= slot.Count || names[id] != "" {
				return fmt.Errorf("line 1: group %s has no number of its own from 1 to %d", g.Name, ipvs.MaxOwnedGroups)
			}
			names[id] = g.Name
		}
		if n := len(stored.Waiting); n > 2*maxWaiting || (n == 0) != (stored.Since == 0) || stored.Since > s.index {
			return fmt.Errorf("line 1: %d addresses cannot have waited since index %d", n, stored.Since)
		}
		s.slots = s.newSlots(names, stored.Waiting, stored.Since)
		return nil
	},
}
