package natsync

import (
	"math"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
)

// The kernel gives up closed entries only after it has dropped a packet, and makes no room for a copy at all. Nor does it
// take a source port from a half-open entry. So the passes of a Keeper evict spare entries before a limit is reached.
// Only a flood of SYNs outruns them, and the owner's kernel then evicts the half-open entries by itself.

// Shares of the conntrack table, in percent.
const (
	watchAt = 60 // the count is read more often, and a comparison adds no spare entries
	evictAt = 78 // below the warning, which so concerns only entries that must stay
	evictTo = 66
	// growth is the part of a limit by which its use must grow for an early pass.
	growth    = 2
	somePorts = conntrack.SourcePorts * growth / 100
)

const (
	// watchPause is the time between two counts of a table that may soon need a pass.
	watchPause = 100 * time.Millisecond
	// watchEvery is the number of further half-open entries after which the table is counted at once.
	watchEvery = 256
	// minSilence is enough for a handshake that has lost a packet. Conntrack also takes a repeated FIN for the other end's, so
	// a closed entry may still carry a download.
	minSilence = 2 * time.Second
	// closedFor is the default time for which a closed entry stays, in seconds.
	closedFor = 120
)

// A pause between two passes is a multiple of the time of one.
const (
	afterGrowth = 3
	whenCrowded = 25 // also after a change of the services
	atRest      = 200
)

// A fill is a count of the kernel's table.
type fill struct {
	entries int
	limit   int // 0 = none

	halfOpen int // translations
}

func (f fill) share(percent int) int { return int(int64(f.limit) * int64(percent) / 100) }

func (f fill) reaches(percent int) bool { return f.limit > 0 && f.entries >= f.share(percent) }

// A room decides when the table needs a pass, and what that evicts. It does no I/O and reads no clock. Times are since boot.
type room struct {
	last   *census       // nil = there has been no pass
	at     time.Duration // when that was known
	took   time.Duration // the last pass that was made for the room alone
	lowest int           // count since then
	ports  int           // in the fullest pool of last
}

// passed takes the result of a pass, and the count after it. c is nil after a failure.
func (r *room) passed(c *census, f fill, now time.Duration) {
	r.last, r.at, r.lowest, r.ports = c, now, f.entries, 0
	if c == nil {
		return
	}

	for _, n := range c.pools {
		r.ports = max(r.ports, n.all)
	}
}

// flooded reports whether the handshakes since the last pass may have taken the remaining ports of a pool.
func (r *room) flooded(f fill) bool {
	return r.last != nil && f.halfOpen-r.last.halfOpen >= max(usablePorts-r.ports, somePorts)
}

// lacksPorts reports whether half-open entries may be taking the last ports of a pool.
func (r *room) lacksPorts(f fill) bool {
	return r.flooded(f) || r.ports >= usablePorts && r.last.handshakes() >= somePorts
}

// due takes a count, and reports whether a pass must begin. changed means that the services have changed since the last.
func (r *room) due(f fill, now time.Duration, changed bool) bool {
	r.lowest = min(r.lowest, f.entries)
	grown, waited := f.entries-r.lowest, now-r.at

	// The rules admit more for the half-open entries, so their number must not drift.
	manyHalfOpen := f.reaches(watchAt) && f.halfOpen >= f.share(growth)

	switch {
	case r.at == 0:
		return true
	case f.reaches(evictAt) && grown >= f.share(growth), r.flooded(f):
		return waited >= afterGrowth*r.took
	case f.reaches(evictAt), r.lacksPorts(f), manyHalfOpen, changed:
		return waited >= r.pause(whenCrowded, time.Second)
	}
	return waited >= r.pause(atRest, 2*time.Second)
}

// pause returns a multiple of the time of a pass. At its limit, the comparisons make all passes.
func (r *room) pause(multiple, least time.Duration) time.Duration {
	return min(max(least, multiple*r.took), maxPause*3/2)
}

// An eviction is what one pass gives up. The zero value keeps all entries.
type eviction struct {
	pools   map[pool]bool // that lose their half-open entries
	crowded bool          // all half-open entries go, and some closed ones, also those of other services and programs
	closed  int           // how many more
	within  uint32        // the most seconds that such a closed entry has left
}

// plan returns what a pass must give up. A server may still remember a connection whose port is used again, so no more
// go than necessary, and of the closed ones the oldest.
func (r *room) plan(f fill, now time.Duration) eviction {
	if !f.reaches(evictAt) {
		return eviction{pools: r.scarce(f)}
	}

	e := eviction{crowded: true, closed: f.entries - f.share(evictTo), within: math.MaxUint32}
	if r.last == nil {
		return e
	}

	// About as many half-open entries go as last time. Young ones stay, and closed ones make room for them.
	e.closed -= r.last.evicted
	passed, found := int((now-r.at)/time.Second), 0
	for left := passed; left < closedFor; left++ {
		if found += r.last.closed[left]; found >= e.closed {
			e.within = uint32(left - passed)
			break
		}
	}
	return e
}

// scarce returns the pools that a flood is about to exhaust.
func (r *room) scarce(f fill) (pools map[pool]bool) {
	if !r.lacksPorts(f) {
		return nil
	}

	pools = map[pool]bool{}
	for p, used := range r.last.pools {
		if used.all+used.evicted >= conntrack.SourcePorts/2 {
			pools[p] = true
		}
	}
	return pools
}

// takes reports whether the spare entry t must go.
func (e *eviction) takes(t conntrack.Translation) bool {
	if t.HalfOpen() {
		return e.crowded || e.pools[poolOf(t)]
	}

	taken := e.closed > 0 && t.Timeout <= e.within
	if taken {
		e.closed--
	}
	return taken
}
