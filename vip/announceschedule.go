package vip

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

const (
	// maxBurst is the largest number of announcement frames sent at once. Switches and hosts drop
	// frames of larger bursts.
	maxBurst = 64
	// burstPause is the pause after a burst of maxBurst frames. Smaller bursts have a
	// proportionally shorter pause.
	burstPause = 10 * time.Millisecond
)

// Announce sets how often an owner announces its VIPs: Count times at Interval, then, after Again, another
// Count times, then at Every. Announcements are repeated because switches and neighbours lose some
// of them and forget others.
type Announce struct {
	Count    int           // 0 = 5
	Interval time.Duration // 0 = 0.2 s
	Again    time.Duration // 0 = 5 s
	Every    time.Duration // 0 = 10 s
}

func (a Announce) withDefaults() Announce {
	if a.Count == 0 {
		a.Count = 5
	}
	if a.Interval == 0 {
		a.Interval = 200 * time.Millisecond
	}
	if a.Again == 0 {
		a.Again = 5 * time.Second
	}
	if a.Every == 0 {
		a.Every = 10 * time.Second
	}
	return a
}

// after returns the pause after announcement number n, counted from 1.
func (a Announce) after(n int) time.Duration {
	switch {
	case n == a.Count:
		return a.Again
	case n < 2*a.Count:
		return a.Interval
	}
	return a.Every
}

// schedule holds the next announcement of each address. The zero value is empty.
type schedule struct {
	frames   map[netip.Addr]nextFrame
	earliest time.Duration // no frame is due before; spares most rounds a look at each address
}

type nextFrame struct {
	announcements int           // completed since start
	framesSent    int           // frames sent of the current announcement; IPv4 has two
	at            time.Duration // when the next frame is due, as time since boot
}

// start begins to announce a at once. If a is already in its first series of announcements, start
// does nothing, so that two hosts with the same address do not cause a storm.
func (s *schedule) start(a netip.Addr, now time.Duration, timing Announce) {
	if t, ok := s.frames[a]; ok && t.announcements < timing.Count {
		return
	}
	s.restart(a, now)
}

// restart begins to announce a at once, because earlier announcements no longer hold.
func (s *schedule) restart(a netip.Addr, now time.Duration) {
	if s.frames == nil {
		s.frames = map[netip.Addr]nextFrame{}
	}
	s.frames[a], s.earliest = nextFrame{at: now}, min(s.earliest, now)
}

// frameSent records that a frame for a was sent at now.
func (s *schedule) frameSent(a netip.Addr, now time.Duration, timing Announce) {
	t := s.frames[a]
	t.framesSent++
	if a.Is4() && t.framesSent < 2 {
		t.at = now
	} else {
		t.announcements, t.framesSent = t.announcements+1, 0
		t.at = now + timing.after(t.announcements)
	}
	s.frames[a] = t
}

// due returns the addresses that have a frame to send at now, at most n. The first frames of all
// addresses come before the second ones, so that neighbours learn hundreds of addresses as fast as
// with one frame each. Among equals the longest overdue comes first.
func (s *schedule) due(now time.Duration, n int) []netip.Addr {
	type entry struct {
		nextFrame
		a netip.Addr
	}
	if now < s.earliest {
		return nil
	}
	var entries []entry
	s.earliest = forever
	for a, t := range s.frames {
		if s.earliest = min(s.earliest, t.at); t.at <= now && n > 0 {
			entries = append(entries, entry{t, a})
		}
	}
	slices.SortFunc(entries, func(a, b entry) int {
		return cmp.Or(cmp.Compare(a.framesSent, b.framesSent), cmp.Compare(a.at, b.at), a.a.Compare(b.a))
	})
	due := make([]netip.Addr, min(len(entries), n))
	for i := range due {
		due[i] = entries[i].a
	}
	return due
}

// next returns when to call due.
func (s *schedule) next() (at time.Duration, ok bool) { return s.earliest, len(s.frames) > 0 }
