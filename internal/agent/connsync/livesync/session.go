package livesync

import (
	"bytes"
	"context"
	"math/rand/v2"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

const (
	// nudgeEvery is the time between two nudges while IPVS has traffic.
	nudgeEvery = 50 * time.Millisecond
	// fillsWithin is how long a nudge waits for the traffic to fill the next message too. The daemon holds each for 20 ms.
	fillsWithin = 40 * time.Millisecond
	// reachEvery is the time between two probes while a planned move waits for one.
	reachEvery = 100 * time.Millisecond
	// maxRest is the time between two probes of an idle director. Standbys of all releases expect one every 10 s.
	maxRest = 5 * time.Second
)

// A session is the work of a Sender for one master daemon.
type session struct {
	kernel    Kernel
	node      Node
	serves    func() bool
	elsewhere func(netip.Addr) bool
	table     func() ipvs.Table
	faults    func() []fault.Fault
	sender    uint16      // in the tokens
	alarm     quiet.Alarm // wakes run
	urgent    atomic.Bool // asks for a probe at once
	work      sync.WaitGroup

	filled atomic.Pointer[time.Time] // when forward got the last message that no nudge had filled; nil = never

	// These belong to the goroutine that calls run.
	nudger  Nudger // nil = not open
	capture *capture
	busy    bool // IPVS has had traffic, so the next beat needs a probe

	mu      sync.Mutex
	origin  origin
	ordered bool   // a confirmed probe confirms all earlier records
	count   uint64 // of probes
	probes  [syncd.TokenNumbers]probe
	links   map[string]*link // by id
	changed notify.Change    // of these fields
}

// A probe is a token that the nudges have carried.
type probe struct {
	count uint64 // 0 = none yet
	sent  time.Time
}

// A capture is an open Capture, with the goroutine that reads it.
type capture struct {
	Capture
	ended chan error
}

func newSession(c Config, o origin, alarm quiet.Alarm) *session {
	return &session{
		kernel: c.Kernel, node: c.Node, serves: c.Serves, elsewhere: c.Elsewhere, table: c.Table, faults: c.Faults, origin: o,
		sender: uint16(rand.Uint32()), alarm: alarm, links: map[string]*link{},
	}
}

// update makes a change under the lock, and decides anew which directors get the stream.
func (s *session) update(change func()) {
	s.mu.Lock()
	defer s.changed.Tell()
	defer s.mu.Unlock()
	change()
	now := time.Now()
	for _, l := range s.links {
		streams := l.path.streams(s.origin, now)
		if streams && !l.streaming && !l.path.multicast.IsZero() { // it has stopped hearing the multicast
			l.gap = true
		}
		l.streaming = streams
	}
}

// run nudges and streams until ctx ends, or until current returns false. It calls current when changed fires.
func (s *session) run(ctx context.Context, changed func() <-chan struct{}, current func() bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer s.work.Wait()
	defer cancel()
	defer s.closeCapture()
	defer s.closeNudger()
	s.work.Go(func() {
		defer s.alarm.Reset(0)
		defer cancel()
		for wake := changed(); ctx.Err() == nil && current(); wake = changed() {
			select {
			case <-ctx.Done():
			case <-wake:
			}
		}
	})
	every := beat
	if s.origin.nudged {
		every = nudgeEvery
	}
	var last time.Time // the beat of the previous tick
	for s.alarm.Reset(0); s.alarm.Wait(); {
		next, spared := quiet.UntilBeat(every), s.spared()
		if spared > 0 {
			next = min(spared, quiet.UntilBeat(beat))
		}

		// This comes before the checks, because it would undo a wake-up by Flush or by the end of ctx.
		s.alarm.Reset(next)
		if ctx.Err() != nil {
			return
		}
		if s.urgent.Swap(false) {
			s.nudge(true, true)
			continue
		}

		this := time.Now().Truncate(beat)
		if first := !this.Equal(last); first || spared <= 0 {
			s.tick(ctx, first)
		}
		last = this
	}
}

// spared returns for how much longer the daemon needs no nudge, because the traffic fills its messages. A daemon with
// several buffers always needs them, since a full buffer says nothing about the others.
func (s *session) spared() time.Duration {
	filled := s.filled.Load()
	if filled == nil || s.nudger == nil || !s.nudger.Ordered() {
		return 0
	}
	return fillsWithin - time.Since(*filled)
}

// tick nudges the daemon if it may hold records. The first tick of a beat also does the chores, and sends a probe.
func (s *session) tick(ctx context.Context, first bool) {
	needed := s.nudger != nil && s.nudger.Needed()
	s.busy = s.busy || needed
	if !first {
		if needed {
			s.nudge(false, false)
		}
		return
	}
	s.followMembers(ctx)
	s.followLinks()
	if s.busy || !s.mayRest() {
		// The kernel counts a packet before it makes its record. This probe may come between them, so another one follows.
		s.busy = needed
		s.nudge(true, false)
	}
}

// mayRest reports whether an idle director can do without a probe in this beat. Each takes about 60 packets.
func (s *session) mayRest() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.links {
		if !s.proven(l) {
			return false
		}
	}
	return s.origin.probes() && s.probeAge() < maxRest-beat/2
}

// proven reports whether the newest probe still stands for l, so that beats suffice to show that it works. That is never
// so beside multicast, where only a lost probe starts the stream in time for the next connection. The caller holds s.mu.
func (s *session) proven(l *link) bool {
	streamed := s.origin.transport == ipvs.SyncCluster && l.path.linked
	return streamed && l.path.newest == s.count && s.probeAge() < maxRest
}

// probeAge returns the time since the newest probe. The caller holds s.mu.
func (s *session) probeAge() time.Duration {
	return time.Since(s.probes[s.count%syncd.TokenNumbers].sent)
}

// followMembers keeps a link to each other director.
func (s *session) followMembers(ctx context.Context) {
	members := s.node.State().Members
	s.update(func() {
		before := s.links
		s.links = make(map[string]*link, len(before))
		for _, m := range members {
			if m.Local || m.Witness || m.Waiting != "" {
				continue
			}
			l := before[m.ID]
			if delete(before, m.ID); l == nil {
				ctx, stop := context.WithCancel(ctx)
				l = &link{id: m.ID, queue: make(chan frame, maxQueued), stop: stop, path: path{began: time.Now()}}
				l.gap = true // nothing repeats the records from before the link
				s.work.Go(func() { s.keep(ctx, l) })
			}
			l.name, l.reachable, s.links[m.ID] = m.Name, m.Reachable, l
		}
		for _, l := range before {
			l.stop()
		}
	})
}

// nudge nudges the daemon, if the table allows that. With renew, the nudge is a new probe.
func (s *session) nudge(renew, urgent bool) {
	if !s.origin.nudged {
		return
	}
	var err error
	if s.nudger == nil {
		if s.nudger, err = s.kernel.Nudger(s.origin.master); err != nil {
			s.nudger = nil
			s.update(func() { s.origin.nudging = err })
			return
		}
	}
	if renew {
		s.update(func() {
			s.count++
			s.probes[s.count%syncd.TokenNumbers] = probe{s.count, time.Now()}
			s.ordered = s.nudger.Ordered()
		})
	}
	if err = s.nudger.Nudge(syncd.Token{Sender: s.sender, Number: uint8(s.count % syncd.TokenNumbers)}, urgent); err != nil {
		s.closeNudger()
	}
	if err != nil || s.origin.nudging != nil {
		s.update(func() { s.origin.nudging = err })
	}
}

func (s *session) closeNudger() {
	if s.nudger != nil {
		_ = s.nudger.Close() // it only sends
		s.nudger = nil
	}
}

// followLinks keeps the Capture open while a director needs the stream, and only then.
func (s *session) followLinks() {
	var needed bool
	var dropped uint64
	var failure error
	if c := s.capture; c != nil {
		if dropped, _ = c.Dropped(); len(c.ended) > 0 {
			failure = s.closeCapture()
		}
	}
	s.update(func() {
		for _, l := range s.links {
			if needed = needed || l.streaming; l.streaming && (dropped > 0 || failure != nil) {
				l.lose(dropped)
			}
		}
	})
	if !needed {
		_ = s.closeCapture() // the result of closing it
	} else if s.capture == nil {
		opened, err := s.kernel.Capture(s.origin.master)
		s.update(func() {
			s.origin.capturing = err
			for _, l := range s.links { // a comparison before this moment may have been too early
				l.gap = l.gap || l.streaming && err == nil && s.count > 0
			}
		})
		if err == nil {
			c := &capture{opened, make(chan error, 1)}
			s.capture = c
			s.work.Go(func() { c.ended <- s.forward(c) })
		}
	}
}

// closeCapture returns why the Capture has ended.
func (s *session) closeCapture() error {
	c := s.capture
	if s.capture = nil; c == nil {
		return nil
	}
	_ = c.Close() // it only reads
	return <-c.ended
}

// forward offers the daemon's messages to the links. Of the nudges, only the first record of each probe travels.
func (s *session) forward(c Capture) error {
	var last syncd.Token
	for {
		message, err := c.Next()
		if err != nil {
			return err
		}
		clients, token, nudged := syncd.WithoutEchoes(message, s.elsewhere)
		if !nudged {
			s.filled.Store(new(time.Now()))
		}

		clients = syncd.WithoutAbandoned(clients, s.table())
		renewed := nudged && token != last
		if clients == nil && !renewed {
			continue
		}
		clients = bytes.Clone(clients)
		s.mu.Lock()
		for _, l := range s.links {
			if clients != nil {
				l.offer(clients)
			}
			if renewed && (l.path.linked || l.path.failure == nil) { // a probe for a dead link is no loss
				l.offer(token.Message(s.origin.master.SyncID))
			}
		}
		if renewed {
			last, s.origin.captured = token, time.Now()
		}
		s.mu.Unlock()
	}
}
