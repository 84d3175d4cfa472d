package pair

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A Share is the part of a Beacon that differs between slots.
type Share struct {
	State State
	Class uint8
	Rank  uint8 // between equally fit directors, the higher one comes before the lower id
}

// Shares has the Share of each slot but the default one, whose Share is in the Beacon.
type Shares struct {
	Slots slot.Set // in the others, the sender is a standby that is not ready
	Of    [slot.Count]Share
}

// in returns b as the machine of one slot hears it.
func (s *Shares) in(b Beacon, id slot.ID) Beacon {
	if s.Slots.Has(id) {
		b.State, b.Class = s.Of[id].State, s.Of[id].Class
	} else if id != slot.Default {
		b.State, b.Class = Standby, NotReady
	}
	return b
}

// Slots is one director's Machine for each slot. They hear the same beacons and tick together, so their beacons differ
// only in their Shares. The caller uses the methods of Slots where it has them, and otherwise those of each Machine.
type Slots struct {
	used     slot.Set
	machines [slot.Count]*Machine
	peer     Shares // in its last beacon
}

// NewSlots returns Slots with m, which is new, for the default slot.
func NewSlots(m *Machine) *Slots {
	return &Slots{used: slot.Of(slot.Default), machines: [slot.Count]*Machine{slot.Default: m}}
}

// Used returns the slots that have been passed to Of, or that the peer has named.
func (s *Slots) Used() slot.Set { return s.used }

// Of returns the machine of a slot. A new one is as if it had always run, with neither director ready.
func (s *Slots) Of(id slot.ID) *Machine {
	if !s.used.Has(id) {
		m := *s.machines[slot.Default]
		m.own.State, m.own.Class, m.peer.State, m.peer.Class = Standby, NotReady, Standby, NotReady
		m.until, m.unsent, m.released, m.quiet, m.promised, m.vacated = never, never, never, never, never, never
		m.challenged, m.rival, m.announce, m.ofGroup = false, false, false, true
		m.unverified = unverified{heard: m.unverified.heard, probed: never}
		s.used, s.machines[id] = s.used.With(id, true), &m
	}
	return s.machines[id]
}

func (s *Slots) each(f func(*Machine)) {
	for id := range s.used.All() {
		f(s.machines[id])
	}
}

// Introduce is Machine.Introduce. Only the first machine meets other directors, so the rest need only the ids.
func (s *Slots) Introduce(self Self) {
	if first := s.machines[slot.Default]; self.Peer == first.self.Peer && self.Partner == first.self.Partner {
		first.Introduce(self)
		return
	}
	s.each(func(m *Machine) { m.Introduce(self) })
}

// SetLoan is Machine.SetLoan.
func (s *Slots) SetLoan(l Loan) { s.each(func(m *Machine) { m.SetLoan(l) }) }

// Exclude is Machine.Exclude.
func (s *Slots) Exclude(peer bool) { s.each(func(m *Machine) { m.Exclude(peer) }) }

// SetLink is Machine.SetLink.
func (s *Slots) SetLink(l Link) { s.each(func(m *Machine) { m.SetLink(l) }) }

// Gateway is Machine.Gateway.
func (s *Slots) Gateway(now time.Duration) { s.each(func(m *Machine) { m.Gateway(now) }) }

// LooksOut reports whether any machine does. A lease in one slot verifies the peer for all.
func (s *Slots) LooksOut() bool {
	var looks, leased bool
	s.each(func(m *Machine) {
		looks = looks || m.LooksOut()
		leased = leased || m.unverified.leased
	})
	return looks && !leased
}

// Overhear is Machine.Overhear.
func (s *Slots) Overhear(now time.Duration) { s.each(func(m *Machine) { m.Overhear(now) }) }

// Recall is Machine.Recall.
func (s *Slots) Recall(lease time.Duration) { s.each(func(m *Machine) { m.Recall(lease) }) }

// Ended is Machine.Ended.
func (s *Slots) Ended(now time.Duration, n Notice) { s.each(func(m *Machine) { m.Ended(now, n) }) }

// Next returns the earliest Machine.Next and Machine.Latest.
func (s *Slots) Next() (next, latest time.Duration) {
	next, latest = forever, forever
	s.each(func(m *Machine) { next, latest = min(next, m.Next()), min(latest, m.Latest()) })
	return next, latest
}

// Ask is Machine.Ask.
func (s *Slots) Ask(now time.Duration) (ask bool) {
	s.each(func(m *Machine) { ask = m.Ask(now) })
	return ask
}

// Meet is Machine.Meet. Another cluster may number its groups differently, so rule 14 is about whole directors: one
// that serves any slot serves, and one that stands aside does so in all.
func (s *Slots) Meet(now time.Duration, from Sender, b Beacon, shares *Shares) Relation {
	first, whole := s.machines[slot.Default], b
	for id := range shares.Slots.All() {
		whole.State, whole.Class = max(whole.State, shares.Of[id].State), min(whole.Class, shares.Of[id].Class)
	}
	b.run, b.index = from.Run.ID, from.Index
	if from.ID == first.self.Peer {
		for id := range shares.Slots.All() {
			s.Of(id) // before the first machine hears b
		}
		for id := range s.used.All() {
			s.machines[id].Hear(now, shares.in(b, id))
		}
		if first.peer.Number == b.Number {
			s.peer = *shares
		}
	}
	serves := false
	s.each(func(m *Machine) { serves = serves || m.sideServes(now) })
	relation := first.heed(now, from, whole, serves)
	s.each(func(m *Machine) { m.others, m.aside, m.contested = first.others, first.aside, first.contested })
	return relation
}

// Tick calls Machine.Tick for each slot, with the arguments that judge returns.
func (s *Slots) Tick(now time.Duration, judge func(slot.ID) (class, rank uint8, backed bool)) (b Beacon, shares Shares) {
	first := s.machines[slot.Default]
	for id := range s.used.All() {
		class, rank, backed := judge(id)
		if id == slot.Default {
			b = first.Tick(now, class, backed)
			continue
		}
		if first.Contested(now) && first.PeerServes(now) && first.Until() == 0 { // the two tables may differ
			class = NotReady
		}
		theirs := s.peer.Of[id].Rank
		s.machines[id].first, s.machines[id].outranked = rank > theirs || rank == theirs && first.first, rank < theirs
		own := s.machines[id].Tick(now, class, backed)
		// All slots of the peer read this one flag.
		b.Returning = b.Returning || own.Returning
		if own.State != Standby || own.Class != NotReady {
			shares.Slots, shares.Of[id] = shares.Slots.With(id, true), Share{own.State, own.Class, rank}
		}
	}
	return b, shares
}
