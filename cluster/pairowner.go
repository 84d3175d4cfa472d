package cluster

import (
	"cmp"
	"iter"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/beacon"
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/pair"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
)

// A pairOwner has the rules of a pair, and a pairSlot for each lease. Its lock comes after that of the leaseRunner.
type pairOwner struct {
	now     func() time.Duration
	length  time.Duration // of a lease
	changed notify.Ping   // wakes runPair: record.Peer has changed

	mu    sync.Mutex
	rules *pair.Slots // nil: they do not apply
	paths *beacon.Paths
	peer  entry
	began time.Duration // when the rules began with this peer

	alarm  quiet.Alarm // causes a tick; nil before the first
	notice pair.Notice // for the next tick

	slots     [slot.Count]pairSlot
	known     slot.Set // the slots that have had a fitness
	peerAlone slot.Set // by its last beacon
	led       struct {
		term  uint64
		since time.Duration
	}
}

// newPairOwner returns the pairOwner of a node whose earlier runs have made promises until notBefore.
func newPairOwner(owner Holder, now func() time.Duration, length, notBefore time.Duration) *pairOwner {
	p := &pairOwner{now: now, length: length, changed: notify.NewPing(), known: slot.Of(slot.Default)}
	for id := range p.slots {
		p.slots[id] = pairSlot{Holder: nobody{}, pairOwner: p, id: slot.ID(id), promised: notBefore, told: lease.MaxClass}
	}
	first := p.leaders()
	first.Holder, first.willing, first.usable = owner, true, true
	return p
}

// leaders returns the slot of the leader's lease.
func (p *pairOwner) leaders() *pairSlot { return &p.slots[slot.Default] }

// inUse yields the slots that this node or its peer knows. The caller must hold mu.
func (p *pairOwner) inUse() iter.Seq[*pairSlot] {
	return func(yield func(*pairSlot) bool) {
		ids := p.known
		if p.rules != nil {
			ids |= p.rules.Used()
		}
		for id := range ids.All() {
			if !yield(&p.slots[id]) {
				return
			}
		}
	}
}

// suspended reports whether majority leases do not count, because of a director outside the pair.
func (p *pairOwner) suspended(now time.Duration) bool {
	return p.rules != nil && p.leaders().machine().Suspended(now)
}

// peerEntry returns the node with which the rules are being followed, or the zero value.
func (p *pairOwner) peerEntry() entry {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.peer
}

// releasing reports whether the rules must go on, because only they know that the fence may still be open.
func (p *pairOwner) releasing() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for s := range p.inUse() {
		if p.rules != nil && s.machine().Releasing(p.now()) {
			return true
		}
	}
	return false
}

// hasMajority reports whether the leader's lease is being renewed, on either node.
func (p *pairOwner) hasMajority() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leaders().calm(p.now())
}

// pairOwners says which slots each half serves under the rules, and which of them without a majority lease.
type pairOwners struct{ serves, alone, peerServes, peerAlone slot.Set }

// owners returns the zero value unless the rules apply.
func (p *pairOwner) owners() pairOwners {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rules == nil {
		return pairOwners{}
	}
	return p.ownersAt(p.now())
}

// ownersAt needs the rules. The caller must hold mu.
func (p *pairOwner) ownersAt(now time.Duration) (o pairOwners) {
	for s := range p.inUse() {
		o.serves, o.alone = o.serves.With(s.id, now < s.ownPermit()), o.alone.With(s.id, s.alone(now))
		o.peerServes = o.peerServes.With(s.id, s.machine().PeerServes(now))
	}
	o.peerAlone = p.peerAlone & o.peerServes
	return o
}

// leases returns the recorded ones, updated with what the machine knows.
func (p *pairOwner) leases(recorded datadir.PairLeases) datadir.PairLeases {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rules == nil {
		return recorded
	}
	m := p.leaders().machine()
	return datadir.PairLeases{Longest: m.Longest(), Peer: cmp.Or(m.Peer().Lease, recorded.Peer)}
}

// peerOutlasts reports whether only the peer serves the default slot, two leases after this node was first seen to lead in term.
func (p *pairOwner) peerOutlasts(term uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	if p.led.term != term {
		p.led.term, p.led.since = term, now
	}
	s := p.leaders()
	return now-p.led.since >= 2*p.length && p.rules != nil && p.ownersAt(now).peerAlone.Has(s.id) && now >= max(s.majority, s.ownPermit())
}

// state returns the part of a PairState that the beacons tell, and who serves each slot.
func (p *pairOwner) state() (s PairState, o pairOwners) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rules == nil {
		return s, o
	}
	now, m := p.now(), p.leaders().machine()
	own, o := m.Own(), p.ownersAt(now)
	own.HearsPeer = own.HearsPeer && !m.PeerEnded()
	s = PairState{
		Peer: p.peer.ID, PeerName: p.peer.Name, Alone: o.alone.Has(slot.Default), PeerAlone: o.peerAlone.Has(slot.Default), PeerServes: m.PeerServes(now),
		HearsPeer: own.HearsPeer, HeardByPeer: own.HearsPeer && m.Peer().HearsPeer, HearsGateway: own.HearsGateway,
	}
	s.Others = p.others(now)
	s.Rival, s.Starting = m.Contested(now), now-p.began < pathPatience
	status := p.paths.Status(now, pathPatience+p.length)
	s.RejectsBeacons, s.LacksAddress, s.PeerLacksAddress = status.OtherSecret, status.LacksAddress, status.PeerLacksAddress
	for _, path := range status.Paths {
		if path.Name == beacon.NoGateway {
			s.NoGateway = true
			continue
		}
		s.Paths = append(s.Paths, PairPath(path))
	}
	return s, o
}
