package random

import (
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// shutdownTime is how long a server that is leaving may fail its check, and still keep its flows.
const shutdownTime = 30 * time.Second

// silenceTime is how long a server may answer no probe, and still keep its sessions.
const silenceTime = 30 * time.Second

// defaultDelay is how long a deleted server keeps its sessions if the service has no delete_delay.
const defaultDelay = 5 * time.Minute

// riseTime is how long the default checks may need to notice a recovery.
const riseTime = 3 * time.Second

// A server is a real server of the farm.
type server struct {
	address        string
	program, check *lab.Server
	seats          []*seat

	listens  bool
	drained  bool
	deadline timer
	// failed is when its check port closed, or zero while that is open.
	failed time.Time
	// suspected is like failed, but lasts until clients show that the directors have seen the recovery.
	suspected time.Time
	// silenced is when it lost its cable, or zero while it has one. unheard is to silenced as suspected is to failed.
	silenced, unheard time.Time
	// common is the last failure of all servers. unbroken is its beginning, if the server has failed again too soon for the
	// checks to notice that it had recovered.
	common   struct{ began, ended time.Time }
	unbroken time.Time
	// unsure means that a command had an unknown outcome.
	unsure bool
}

// A seat is a server's place in one service.
type seat struct {
	*server
	protocol string
	listing  listing
	delay    timer
	// removeAfter is that of its service; 0 = none.
	removeAfter time.Duration
	// mayHang means that a director of the previous release may judge the seat, and so keep it however long it is silent.
	mayHang bool
}

// A listing is what the table says about a seat.
type listing int

const (
	listed listing = iota
	weightless
	deleted
)

func (l listing) String() string { return [...]string{"listed", "weightless", "deleted"}[l] }

func (l listing) weight() int {
	if l == listed {
		return 1
	}
	return 0
}

// A revision is a change to the table.
type revision struct {
	seats []*seat
	to    listing
}

// A timer runs out between two times, because it starts at some point during a command. The zero value never does.
type timer struct{ earliest, latest time.Time }

// start records a command that has just returned. It never postpones the end.
func (t *timer) start(commandBegan time.Time, length time.Duration) {
	t.earliest = sooner(t.earliest, commandBegan.Add(length))
	t.latest = sooner(t.latest, time.Now().Add(length))
}

// sooner returns the earlier time. The first may be zero, for never.
func sooner(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}

// passed reports whether t is at least so long ago. Zero is never.
func passed(t time.Time, by time.Duration) bool { return !t.IsZero() && time.Since(t) >= by }

func (s *server) failing() bool { return !s.failed.IsZero() }

// keepsDrain reports whether a drain of the server is stored. A new drain of a deleted one only shortens its delays.
func (s *server) keepsDrain() bool {
	return s.drained || slices.ContainsFunc(s.seats, func(at *seat) bool { return at.listing != deleted })
}

func (s *seat) String() string {
	return fmt.Sprintf("%s %s (%s, drained: %t, failing since %s, silent since %s, deadline %s, end of the delay %s)",
		s.protocol, s.address, s.listing, s.drained, stamp(s.failed), stamp(s.silenced), stamp(s.deadline.earliest), stamp(s.delay.earliest))
}

func (s *seat) leaving() bool { return s.drained || s.listing != listed }

// serving reports whether a seat must get new clients.
func (s *seat) serving() bool { return !s.unsure && !s.leaving() && !s.failing() }

// failureRemoves reports whether a failure that began at this time takes the seat's clients away by now.
func (s *seat) failureRemoves(began time.Time, leaving bool) bool {
	if s.removeAfter > 0 && passed(began, s.removeAfter) {
		return true
	}
	if leaving {
		return s.protocol == "udp" && passed(began, shutdownTime)
	}
	return s.protocol == "udp" && passed(began, 0)
}

// silenceRemoves reports whether a silence that began at this time takes the seat's clients away by now.
func (s *seat) silenceRemoves(began time.Time) bool {
	return s.removeAfter == 0 && passed(began, silenceTime)
}

// delayOf returns the delay of a seat that a command has just deleted.
func (r *run) delayOf(s *seat, commandBegan time.Time, now bool) (delay timer) {
	f := &r.farm
	switch {
	case now:
		delay.start(commandBegan, 0)
	case f.delay > 0 || s.protocol == "udp" || r.has("old-member"):
		delay.start(commandBegan, f.delay)
	default:
		// The first server is as old as any. The default also needs verdicts that pass, and a count of the sessions.
		delay.start(commandBegan, defaultDelay)
		mayFail := !s.suspected.IsZero() || time.Since(f.servers[0].common.ended) < 3*riseTime
		if mayFail || f.lagging {
			delay.earliest = commandBegan
		}
	}
	return delay
}

// mayBeOut reports whether a seat may lose its clients now.
func (f *farm) mayBeOut(s *seat) bool {
	ended := passed(s.deadline.earliest, 0) || passed(s.delay.earliest, 0)
	shutDown := s.protocol == "udp" && s.leaving() && passed(s.unbroken, shutdownTime)
	return s.unsure || ended || shutDown || s.silenceRemoves(s.unheard) || s.failureRemoves(s.suspected, s.leaving() && !f.lagging)
}

// mustBeOut reports whether a seat must lose its clients, if the cluster accepts changes.
func (s *seat) mustBeOut() bool {
	ended := passed(s.deadline.latest, 0) || passed(s.delay.latest, 0)
	return !s.unsure && (ended || !s.mayHang && s.silenceRemoves(s.silenced) || s.failureRemoves(s.failed, s.leaving()))
}

// endsSoon reports whether time alone will take a seat out, and an episode can wait for that.
func (s *seat) endsSoon() bool {
	const most = time.Minute
	due := passed(s.deadline.latest, -most) || passed(s.delay.latest, -most) || s.failureRemoves(s.failed, false) ||
		s.failing() && s.removeAfter > 0 && s.removeAfter < most || !s.silenced.IsZero() && s.removeAfter == 0 && !s.mayHang
	return due && !s.unsure && !s.mustBeOut()
}

// commits reports whether a director certainly belongs to a cluster that accepts changes.
func (r *run) commits(h *host) bool {
	if r.pair() {
		return r.together()
	}
	return len(r.cuts) == 0 && r.quorate(h)
}
