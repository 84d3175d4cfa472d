package vip

import (
	"cmp"
	"container/heap"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/model/voice"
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
	frames  map[netip.Addr]*nextFrame
	lanes   []*lane
	shared  time.Duration        // the newest time of an announcement at Announce.Every
	refused time.Duration        // the last call of postpone
	portOf  func(netip.Addr) int // the interface whose budget an address uses; nil = none
}

// A lane has the frames that wait for the same room in a budget, so that they hold up no others.
type lane struct {
	port    int
	kind    frameKind
	queue   frameQueue
	blocked time.Duration // until then
}

// The kinds of frames, in the order in which they are sent. The first frames of all addresses come before the second
// ones, so that neighbours learn hundreds of addresses as fast as with one frame each.
type frameKind uint8

const (
	takeoverFirst frameKind = iota
	promptedFirst
	restartFirst
	takeoverSecond
	repeatFirst
	repeatSecond
)

type nextFrame struct {
	a             netip.Addr
	takeover      bool          // the first announcement since this host has taken a is not complete
	prompted      bool          // no frame has been sent since the last call of prompt
	announcements int           // completed since restart
	answers       int           // how often answer has interrupted a first series since the last quiet spell
	disputed      time.Duration // the last call of answer
	framesSent    int           // frames sent of the current announcement; IPv4 has two
	planned       time.Duration // when its first frame was due
	at            time.Duration // when the next frame is due, as time since boot
	lane          *lane
	index         int // in its queue
}

func (t *nextFrame) kind() frameKind {
	switch {
	case t.takeover && t.framesSent == 0:
		return takeoverFirst
	case t.prompted:
		return promptedFirst
	case t.takeover:
		return takeoverSecond
	case t.framesSent > 0:
		return repeatSecond
	case t.announcements == 0:
		return restartFirst
	}
	return repeatFirst
}

// class returns how urgent the frame is for an owner with that voice.
func (t *nextFrame) class(v voice.Voice) arplimit.Class {
	switch kind := t.kind(); {
	case kind == takeoverFirst, kind == promptedFirst:
		return arplimit.First
	case kind == restartFirst:
		return arplimit.Urgent
	case kind == takeoverSecond, v.Restrained(): // a late frame would be one more chance to draw the owner's clients away
		return arplimit.Second
	}
	return arplimit.Repeat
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
	t := cmp.Or(s.frames[a], &nextFrame{a: a, takeover: true})
	if s.stop(a); s.frames == nil {
		s.frames = map[netip.Addr]*nextFrame{}
	}
	t.takeover = t.kind() == takeoverFirst
	t.announcements, t.framesSent = 0, 0
	t.planned, t.at = now, now
	s.frames[a] = t
	s.enqueue(t)
}

// prompt is restart for the owner's last word, which may use the room that is kept for a takeover. Answers to another host
// may not, because they would use it up before that host has stopped.
func (s *schedule) prompt(a netip.Addr, now time.Duration) {
	if t := s.frames[a]; t != nil {
		t.prompted = true
	}
	s.restart(a, now)
}

// enqueue puts t into its lane.
func (s *schedule) enqueue(t *nextFrame) {
	port := 0
	if s.portOf != nil {
		port = s.portOf(t.a)
	}

	i := slices.IndexFunc(s.lanes, func(l *lane) bool { return l.port == port && l.kind == t.kind() })
	if i < 0 {
		i = len(s.lanes)
		s.lanes = append(s.lanes, &lane{port: port, kind: t.kind()})
	}
	t.lane = s.lanes[i]
	heap.Push(&t.lane.queue, t)
}

// dequeue takes t out of its lane.
func (s *schedule) dequeue(t *nextFrame) {
	if heap.Remove(&t.lane.queue, t.index); len(t.lane.queue) == 0 {
		s.lanes = slices.DeleteFunc(s.lanes, func(l *lane) bool { return l == t.lane })
	}
}

// stop ends the announcements of a.
func (s *schedule) stop(a netip.Addr) {
	if t, ok := s.frames[a]; ok {
		s.dequeue(t)
		delete(s.frames, a)
	}
}

// postpone makes t and the frames behind it wait for room in their budget.
func (s *schedule) postpone(t *nextFrame, now, wait time.Duration) {
	t.lane.blocked = now + wait
	s.refused = now
}

// frameSent records that t was sent at now.
func (s *schedule) frameSent(t *nextFrame, now time.Duration, timing Announce) {
	s.dequeue(t)
	defer s.enqueue(t)
	t.prompted = false
	if t.framesSent++; t.a.Is4() && t.framesSent < 2 {
		t.at = now
		return
	}

	// A repeat that has waited for room stands for those that were due meanwhile, so that a series does not drag on.
	if t.announcements > 0 && t.announcements < 2*timing.Count && s.refused >= t.planned {
		left := timing.Count - 1 - t.announcements%timing.Count
		t.announcements += min(int((now-t.planned)/timing.Interval), left)
	}
	t.announcements, t.framesSent = t.announcements+1, 0
	t.takeover = false

	t.at = now + timing.after(t.announcements)
	if t.announcements >= 2*timing.Count { // addresses that began at different times come to share a wake-up
		if s.shared < now+timing.Every/2 {
			s.shared = t.at
		}
		t.at = s.shared
	}
	t.planned = t.at
}

// due returns the frame to send at now, or nil. Within a kind, the longest overdue comes first.
func (s *schedule) due(now time.Duration) (first *nextFrame) {
	for _, l := range s.lanes {
		if l.next() > now {
			continue
		}
		if t := l.queue[0]; first == nil || l.kind < first.lane.kind || l.kind == first.lane.kind && t.before(first) {
			first = t
		}
	}
	return first
}

// next returns when the next frame is due.
func (s *schedule) next() (at time.Duration, ok bool) {
	for _, l := range s.lanes {
		if !ok || l.next() < at {
			at, ok = l.next(), true
		}
	}
	return at, ok
}

func (l *lane) next() time.Duration { return max(l.queue[0].at, l.blocked) }

func (t *nextFrame) before(other *nextFrame) bool {
	return t.at < other.at || t.at == other.at && t.a.Less(other.a)
}

// frameQueue implements heap.Interface. The earliest frame is on top.
type frameQueue []*nextFrame

func (q frameQueue) Len() int { return len(q) }

func (q frameQueue) Less(i, j int) bool { return q[i].before(q[j]) }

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
