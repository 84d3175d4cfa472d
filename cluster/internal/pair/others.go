package pair

import (
	"cmp"
	"slices"
	"time"
)

const (
	maxOthers = 16
	// listedLeases is for how many leases another director counts after its last beacon.
	listedLeases = 10
	// asideLeases is for how many leases a director stands aside after a beacon. It outlasts a failover of the other side.
	asideLeases = 4
)

// An Other is a director that is heard, as of its last beacon.
type Other struct {
	Sender
	Beacon   Beacon
	Relation Relation
	Serves   bool // set by Others
	Yields   bool // set by Others: this director does not serve because of it

	heard, aside time.Duration // its last beacon; until when this director stands aside for it
	recoverer    string        // the node that has made its cluster out of this director's; "": none is known
	related      bool          // both clusters were recovered from one
}

// Introduce tells who this director is, before each tick's calls of Meet. With another peer, it forgets the former
// one, and keeps its own state and permit.
func (m *Machine) Introduce(self Self) {
	if m.self.Peer != "" && self.Peer != m.self.Peer {
		m.peer, m.heard, m.mutual, m.challenged, m.leases = Beacon{}, never, never, false, leases{own: m.leases.own}
		m.ended, m.vacated = Notice{}, never
	}
	m.self, m.first = self, self.ID < self.Peer
}

// Sender returns what the last tick's beacon says about this director.
func (m *Machine) Sender() Sender {
	s := m.self.Sender
	if former := m.self.Former; len(former) > 0 { // the peer may have missed several recoveries
		s.FormerID = former[m.own.Number%uint64(len(former))]
		s.FormerBy = m.self.RecoveredBy[s.FormerID]
	}
	s.Echo = m.echo
	return s
}

// Meet reports a beacon of any director, and returns what that is to this one. After Successor or Original, the
// caller must end this run. This is rule 14.
func (m *Machine) Meet(now time.Duration, from Sender, b Beacon) Relation {
	b.run, b.index = from.Run.ID, from.Index
	if from.ID == m.self.Peer {
		m.Hear(now, b)
	}
	return m.heed(now, from, b, m.sideServes(now))
}

// sideServes reports whether this director or its partner serves.
func (m *Machine) sideServes(now time.Duration) bool {
	return m.own.State == Serving || m.self.Partner != "" && m.PeerServes(now)
}

// heed is the rest of Meet. serves says whether this director's side serves.
func (m *Machine) heed(now time.Duration, from Sender, b Beacon, serves bool) Relation {
	o := m.other(&from)
	if b.Number <= o.Beacon.Number {
		return Unproven
	}
	o.Sender, o.Beacon, o.heard = from, b, now
	o.Whole = from.Whole && from.Partner != m.self.ID // this director knows better, if it has just left
	if from.ID == m.self.ID && from.Run.ID != m.self.Run.ID {
		// Third directors ignore this one until it has passed the other's numbers.
		m.echo, m.own.Number = from.Run.ID, max(m.own.Number, b.Number)
	}
	m.self.trace(o)
	if o.Relation = m.self.relate(o); from.ID != m.self.Peer && !m.applies(heedOthers) {
		o.Relation = Stranger
	}
	if o.Relation == Rival && m.self.mutual(&from) {
		m.contested = now + listedLeases*m.leases.own
	} else if m.standsAside(o, serves) {
		o.aside = now + asideLeases*max(m.Longest(), limited(b.Lease))
		m.aside = max(m.aside, o.aside)
	}
	return o.Relation
}

// other returns the entry for a sender. A new one may displace the longest silent one.
func (m *Machine) other(from *Sender) *Other {
	for _, o := range m.others {
		if o.ID == from.ID && o.Cluster == from.Cluster && (o.ID != m.self.ID || o.Run.ID == from.Run.ID) {
			return o
		}
	}
	if len(m.others) == maxOthers {
		oldest := slices.MinFunc(m.others, func(a, b *Other) int { return cmp.Compare(a.heard, b.heard) })
		m.others = slices.DeleteFunc(m.others, func(o *Other) bool { return o == oldest })
	}
	o := &Other{aside: never}
	m.others = append(m.others, o)
	return o
}

// standsAside reports whether this director leaves the VIPs to o. It never does so for a side that cannot serve.
func (m *Machine) standsAside(o *Other, serves bool) bool {
	s, b := &m.self, &o.Beacon
	able := b.State != Standby || b.HearsPeer && b.Class != NotReady
	other := b.State == Serving
	switch {
	case o.Relation == Original || o.Relation == Successor:
		return true
	case o.Relation == Newer:
		return able
	case o.Relation != Rival:
		return false
	case (o.Partner != "") != (s.Partner != "") && !s.unrelated(o): // the operator has given that side a new half
		return o.Partner != "" && able
	case b.State == Standby:
		return false
	case !o.Known() || serves != other: // an older release yields to nobody but its peer
		return other
	case o.Whole != s.Whole:
		return o.Whole
	}
	return o.Cluster < s.Cluster
}

// Contested reports whether this director and its peer are two clusters. Each can grant itself a majority lease, so
// that does not count, and the other rules choose the owner.
func (m *Machine) Contested(now time.Duration) bool { return now < m.contested }

// Suspended reports whether this director must not use a majority lease. After standing aside it first claims, so
// that a director that has begun meanwhile hears of it.
func (m *Machine) Suspended(now time.Duration) bool {
	return now < max(m.contested, m.aside+m.leases.own/2)
}

// Others returns the directors that were heard lately, except the partner, in the order of their first beacons.
func (m *Machine) Others(now time.Duration) (list []Other) {
	for _, o := range m.others {
		if o.Relation == Partner || o.Relation == Unproven || now-o.heard >= listedLeases*m.lease(o) || m.rejoined(o) {
			continue
		}
		c := *o
		c.Serves = m.serves(now, o)
		c.Yields = now < o.aside || o.ID == m.self.Peer && m.Contested(now) && c.Serves && m.own.State != Serving
		list = append(list, c)
	}
	return list
}

// rejoined reports whether o was stale and has fallen silent, and the partner now has its address.
func (m *Machine) rejoined(o *Other) bool {
	return o.Relation == Stale && slices.ContainsFunc(m.others, func(p *Other) bool {
		return p.Relation == Partner && p.Address == o.Address && p.heard-o.heard > m.lease(o)
	})
}

func (m *Machine) lease(o *Other) time.Duration { return max(m.leases.own, limited(o.Beacon.Lease)) }

// serves reports whether the permit of o's last beacon may still run.
func (m *Machine) serves(now time.Duration, o *Other) bool {
	return o.Beacon.State == Serving && now-o.heard < m.lease(o)
}

// otherServes reports whether a director outside the pair may have announced this one's VIPs.
func (m *Machine) otherServes(now time.Duration) bool {
	return slices.ContainsFunc(m.others, func(o *Other) bool {
		return (o.Relation == Stale || o.Relation == Rival || o.Relation == Copy) && m.serves(now, o)
	})
}
