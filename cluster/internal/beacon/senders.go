package beacon

import (
	"cmp"
	"math"
	"slices"
	"time"
)

const (
	maxSenders = 16
	maxQueued  = 256
	// maxLag is by how many beacons a path may be behind the fastest one, and still work.
	maxLag = 16
	// never is a time before all others. The time since then does not overflow.
	never = time.Duration(math.MinInt64 / 2)
	// noSlot stands for the cluster port, and for an interface without VIPs.
	noSlot = -1
)

// An arrival is a path of another node, with the slot of this node's interface at which it ends.
type arrival struct {
	path path
	slot int
}

type sighting struct {
	number uint64
	at     time.Duration
}

// A sender is what is known about another node.
type sender struct {
	id        string
	stored    uint64 // the highest number of earlier runs of this node
	highest   uint64
	delivered uint64
	lease     time.Duration
	since, at time.Duration // the first and the last beacon of the latest contact
	arrivals  map[arrival]sighting
	hears     pathSet // the paths of this node that it hears, by its newest beacon

	lacksAddress bool // by the same
}

// senders lets each beacon of other nodes count once.
type senders struct {
	byID  map[string]*sender
	queue []Message // ordered by number
	taken []Message // the queue before, whose memory is reused
	twins []Message // the newest one of each other run with this node's id
}

// get returns the sender with that id. A new one may displace the longest silent one, but never keep.
func (ss *senders) get(id string, stored uint64, keep *sender) *sender {
	if s := ss.byID[id]; s != nil {
		return s
	}
	if len(ss.byID) >= maxSenders {
		var oldest *sender
		for _, s := range ss.byID {
			if s != keep && (oldest == nil || s.at < oldest.at) {
				oldest = s
			}
		}
		delete(ss.byID, oldest.id)
	}
	s := &sender{id: id, stored: stored, highest: stored, delivered: stored, since: never, at: never, arrivals: map[arrival]sighting{}}
	ss.byID[id] = s
	return s
}

// admit records a packet of s, and reports whether it is news on its path.
func (ss *senders) admit(now time.Duration, s *sender, p *packet, slot int) bool {
	a := arrival{p.path, slot}
	if p.Number <= max(s.stored, s.arrivals[a].number) || p.Number+maxLag < s.highest {
		return false
	}
	s.arrivals[a] = sighting{p.Number, now}
	if p.Number > s.highest {
		if !s.inContact(now) {
			s.since = now
		}
		s.highest, s.at, s.lease = p.Number, now, p.Lease
	}
	i, queued := slices.BinarySearchFunc(ss.queue, p.Number, func(m Message, number uint64) int {
		return cmp.Or(cmp.Compare(m.Number, number), cmp.Compare(m.From, p.From))
	})
	if !queued && p.Number > s.delivered {
		if ss.queue = slices.Insert(ss.queue, i, p.Message); len(ss.queue) > maxQueued {
			ss.dropOne()
		}
	}
	return true
}

// admitTwin records a message that has this node's id.
func (ss *senders) admitTwin(m Message) {
	i := slices.IndexFunc(ss.twins, func(t Message) bool { return t.Details.Run.ID == m.Details.Run.ID })
	if i < 0 && len(ss.twins) < maxSenders {
		ss.twins = append(ss.twins, m)
	} else if i >= 0 && m.Number > ss.twins[i].Number {
		ss.twins[i] = m
	}
}

// dropOne drops the oldest message that a newer one of its sender follows.
func (ss *senders) dropOne() {
	i := slices.IndexFunc(ss.queue, func(m Message) bool {
		s := ss.byID[m.From]
		return s == nil || m.Number < s.highest
	})
	i = max(i, 0)
	ss.queue = slices.Delete(ss.queue, i, i+1)
}

// take returns the messages since the last call.
func (ss *senders) take() (heard []Message) {
	if len(ss.queue) > 0 {
		heard, ss.queue, ss.taken = ss.queue, ss.taken[:0], ss.queue
	}
	for _, s := range ss.byID {
		s.delivered = s.highest
	}
	return heard
}

// memory is how long a path of that kind counts as heard after a beacon.
func (s *sender) memory(kind uint8) time.Duration {
	d := max(s.lease, 500*time.Millisecond)
	if kind == byGateway {
		d += 3 * probeInterval
	}
	return d
}

func (s *sender) inContact(now time.Duration) bool {
	return s != nil && now-s.at <= s.memory(byPort)
}

// heard returns the paths of s that this node hears.
func (s *sender) heard(now time.Duration) (set pathSet) {
	for a, last := range s.arrivals {
		if now-last.at <= s.memory(a.path.kind) {
			set.add(a.path)
		}
	}
	return set
}

// last returns when a beacon of s last arrived by a path of that kind, at that slot.
func (s *sender) last(kind uint8, slot int) time.Duration {
	at := never
	if s != nil {
		for a, last := range s.arrivals {
			if a.path.kind == kind && a.slot == slot {
				at = max(at, last.at)
			}
		}
	}
	return at
}
