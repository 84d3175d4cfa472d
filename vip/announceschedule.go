package vip

import (
	"cmp"
	"container/heap"
	"net/netip"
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
	a.Count = cmp.Or(a.Count, 5)
	a.Interval = cmp.Or(a.Interval, 200*time.Millisecond)
	a.Again = cmp.Or(a.Again, 5*time.Second)
	a.Every = cmp.Or(a.Every, 10*time.Second)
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
	frames map[netip.Addr]*nextFrame
	queues [2]frameQueue // by framesSent
	shared time.Duration // the newest time of an announcement at Announce.Every
}

type nextFrame struct {
	a             netip.Addr
	announcements int           // completed since restart
	answers       int           // how often answer has interrupted a first series since the last quiet spell
	disputed      time.Duration // the last call of answer
	framesSent    int           // frames sent of the current announcement; IPv4 has two
	at            time.Duration // when the next frame is due, as time since boot
	index         int           // in its queue
}

// answer begins to announce a at once. It interrupts a first series only limit times until the other host has been
// quiet for timing.Every, so that two hosts with the same address do not cause a storm.
func (s *schedule) answer(a netip.Addr, now time.Duration, timing Announce, limit int) {
	if s.frames[a] == nil {
		s.restart(a, now)
	}
	t := s.frames[a]
	if now-t.disputed > timing.Every {
		t.answers = 0
	}
	t.disputed = now
	switch {
	case t.announcements >= timing.Count:
		s.restart(a, now)
	case t.announcements == 0 && t.framesSent == 0: // its first frame is due anyway
	case t.answers < limit:
		s.restart(a, now)
		t.answers++
	}
}

// restart begins to announce a at once, because earlier announcements no longer hold.
func (s *schedule) restart(a netip.Addr, now time.Duration) {
	t := cmp.Or(s.frames[a], &nextFrame{a: a})
	if s.stop(a); s.frames == nil {
		s.frames = map[netip.Addr]*nextFrame{}
	}
	t.announcements, t.framesSent, t.at = 0, 0, now
	s.frames[a] = t
	heap.Push(&s.queues[0], t)
}

// stop ends the announcements of a.
func (s *schedule) stop(a netip.Addr) {
	if t, ok := s.frames[a]; ok {
		heap.Remove(&s.queues[t.framesSent], t.index)
		delete(s.frames, a)
	}
}

// frameSent records that t was sent at now.
func (s *schedule) frameSent(t *nextFrame, now time.Duration, timing Announce) {
	heap.Remove(&s.queues[t.framesSent], t.index)
	t.framesSent++
	if t.a.Is4() && t.framesSent < 2 {
		t.at = now
	} else {
		t.announcements, t.framesSent = t.announcements+1, 0
		t.at = now + timing.after(t.announcements)
		if t.announcements >= 2*timing.Count { // addresses that began at different times come to share a wake-up
			if s.shared < now+timing.Every/2 {
				s.shared = t.at
			}
			t.at = s.shared
		}
	}
	heap.Push(&s.queues[t.framesSent], t)
}

// due returns the frame to send at now, or nil. The first frames of all addresses come before the
// second ones, so that neighbours learn hundreds of addresses as fast as with one frame each. Among
// equals the longest overdue comes first.
func (s *schedule) due(now time.Duration) *nextFrame {
	for _, q := range s.queues {
		if len(q) > 0 && q[0].at <= now {
			return q[0]
		}
	}
	return nil
}

// next returns when the next frame is due.
func (s *schedule) next() (at time.Duration, ok bool) {
	for _, q := range s.queues {
		if len(q) > 0 && (!ok || q[0].at < at) {
			at, ok = q[0].at, true
		}
	}
	return at, ok
}

// frameQueue implements heap.Interface. The earliest frame is on top.
type frameQueue []*nextFrame

func (q frameQueue) Len() int { return len(q) }

func (q frameQueue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].a.Less(q[j].a)
}

func (q frameQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].index, q[j].index = i, j
}

func (q *frameQueue) Push(t any) {
	t.(*nextFrame).index = len(*q)
	*q = append(*q, t.(*nextFrame))
}

func (q *frameQueue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}
