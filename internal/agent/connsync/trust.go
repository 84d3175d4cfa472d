package connsync

import (
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// settleTime is how long the kernels may take to follow a change of the table. A comparison before its end may be too early.
const settleTime = 6 * time.Second

// signs collects this host's own signs that its copies may differ from their originals, although all records have arrived.
// It does no I/O and reads no clock.
type signs struct {
	mu      sync.Mutex
	until   time.Time // the copies are in doubt until then
	drift   uint64    // the last reconcile.Status.DriftRepaired
	dropped uint64    // the last result of syncd.Dropped
}

// noteTable takes a change of the effective table.
func (s *signs) noteTable(before, after ipvs.Table, now time.Time) {
	if concernsCopies(before, after) {
		s.noteChange(now)
	}
}

// noteChange takes a change that the kernels need settleTime to follow.
func (s *signs) noteChange(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.until = now.Add(settleTime)
}

// concernsCopies reports whether a change may leave copies without a destination or unlike their originals, or alters how
// often they need comparisons. Weights may change all the time, and count only if persistent clients must leave a server.
func concernsCopies(before, after ipvs.Table) bool {
	for have, want := range ipvs.Unshared(before, after) {
		if have == nil || want == nil || have.Persistence != want.Persistence || have.SNAT != want.SNAT {
			return true
		}

		sameServer := func(a, b ipvs.Destination) bool {
			losesClients := want.Persistence.Timeout != 0 && a.Weight != 0 && b.Weight == 0
			return a.Addr == b.Addr && a.Forward == b.Forward && !losesClients
		}
		if !slices.EqualFunc(have.Destinations, want.Destinations, sameServer) {
			return true
		}
	}
	return before.Timeouts() != after.Timeouts() || len(before.Groups()) != len(after.Groups())
}

// count takes the newest value of one of the counters of s, and reports whether it has changed.
func (s *signs) count(counter *uint64, value uint64, now time.Time) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	changed = *counter != value
	*counter = value
	if changed && now.After(s.until) {
		s.until = now
	}
	return changed
}

// since reports whether there was a sign at that time or later.
func (s *signs) since(t time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.until.Before(t)
}

// noteDrift makes a sign of each repair of the converge loop. Another program may have flushed the table, stopped a daemon or
// changed a sysctl. That also concerns those who copy this kernel's connections.
func (s *Sync) noteDrift() {
	if s.sender != nil && s.signs.count(&s.signs.drift, s.loop.Status().DriftRepaired, time.Now()) {
		s.sender.Gap()
	}
}

// trust implements conns.Follower.Trust for the records of the directors with these ids.
func (s *Sync) trust(since time.Time, ids ...string) conns.Trust {
	backup := s.backup()
	if backup == (ipvs.Daemon{}) {
		return conns.Doubted
	}

	dropped, err := syncd.Dropped(backup)
	if err == nil {
		s.signs.count(&s.signs.dropped, dropped, time.Now())
	}

	switch {
	case s.signs.since(since):
		return conns.Doubted
	case err != nil:
		return min(s.receiver.Trust(since, ids...), conns.Unwatched)
	}
	return s.receiver.Trust(since, ids...)
}
