package conns

import (
	"cmp"
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	minPause     = 2 * time.Second // between two rounds
	maxPause     = time.Minute     // of a quick pause
	maxRarePause = 5 * time.Minute

	// A quick pause is idleShare times as long as the CPU time that this host needs to read its table.
	idleShare = 80
	// A routine pause is ownerShare times as long as the owner's CPU time. That leaves a sixth of the promised 2 % to the
	// work of other threads, such as collecting garbage.
	ownerShare = 60
	// rarer multiplies a routine pause while each loss would be reported.
	rarer = 5
	// hurry divides a quick pause after lost messages. Directors that lose some all the time are overloaded already.
	hurry = 10

	// A master daemon repeats a connection only at its first packet after refresh, so a copy may end that much before its
	// original. With a timeout below unkeptTimeout, in seconds, even the copies of busy connections may.
	unkeptTimeout = 2 * refresh
	// With a timeout below keptTimeout, that is a large part of a connection's life, so rounds do not become rare.
	keptTimeout = (rarer + 1) * refresh
)

// costs are the CPU times of one round.
type costs struct {
	read  time.Duration // of this host's table, once
	own   time.Duration // of all reads and comparisons on this host
	also  time.Duration // of Follower.Also on this host
	owner time.Duration // of the owner's streams
}

// pauses are the times between two rounds, for each Trust.
type pauses struct{ quick, routine, rare time.Duration }

// evenly returns pauses that no Trust lengthens.
func evenly(pause time.Duration) pauses { return pauses{pause, pause, pause} }

// pausesAfter returns the pauses after a round that has left nothing missing. within is the result of Also. table may be nil.
func (f *Follower) pausesAfter(c costs, within time.Duration, table *owners) pauses {
	quick := max(minPause, min(idleShare*c.read, maxPause), idleShare*c.also)
	if within != 0 {
		within = max(within, minPause)
		quick = min(quick, within)
	}

	// The caller of Round returns to an owner only after that many pauses.
	targets := time.Duration(atLeastOne(f.Targets))

	dearest := c.owner
	if f.OnlyAdds { // this host is an owner too
		dearest = max(dearest, c.own+c.also)
	}
	routine := max(quick, f.share()*dearest)
	if within != 0 && routine > within { // the round takes the place of a call of Also
		routine = (routine + within - 1) / within * within
	}
	if limit := table.longestRoutine(targets); limit != 0 {
		routine = min(routine, max(quick, limit))
	}

	// The rounds of a small table cost little, and also repair the losses that nobody reports.
	if routine == minPause || table.needsRounds() {
		return pauses{quick, routine, routine}
	}
	return pauses{quick, routine, max(routine, min(rarer*routine, maxRarePause, table.longestIdle()/targets))}
}

// share returns how many times as long as the owner's CPU time a routine pause is.
func (f *Follower) share() time.Duration { return ownerShare * time.Duration(atLeastOne(f.Lists)) }

func atLeastOne(count func() int) int {
	if count == nil {
		return 1
	}
	return max(count(), 1)
}

// ownersCost returns the CPU time that the node with that id has spent on a stream that has taken that long.
func (f *Follower) ownersCost(ctx context.Context, id string, ofAlso bool, took time.Duration) time.Duration {
	share := f.share()
	if share*took <= minPause/2 { // the two streams of a round then lengthen no pause
		return took
	}

	if f.Cost != nil {
		if cost, err := f.Cost(ctx, id, ofAlso); err == nil {
			return min(max(cost, 0), took)
		}
	}
	return min(took, maxPause/share) // a stall or a slow network may be the reason
}

// shortestTimeout returns the shortest timeout that the table sets for connections in use, or keptTimeout.
func (o *owners) shortestTimeout() ipvs.Seconds {
	set := o.table.Timeouts()
	if !o.udp {
		set.UDP = 0
	}
	return min(cmp.Or(set.TCP, keptTimeout), cmp.Or(set.TCPFin, keptTimeout), cmp.Or(set.UDP, keptTimeout))
}

// longestRoutine returns the longest routine pause that the copies can bear, or 0 for any. One that only answers keep in
// use must not expire, and only a round tells of a persistent client's new server. o may be nil.
func (o *owners) longestRoutine(targets time.Duration) (limit time.Duration) {
	switch {
	case o == nil:
		return 0
	case o.shortestTimeout() < unkeptTimeout:
		return minPause
	case o.answeredUDP:
		limit = time.Duration(cmp.Or(uint32(o.table.Timeouts().UDP), udpStates[0].timeout)) * time.Second / 4 / targets
	}

	if o.table.UsesPersistence() {
		return min(cmp.Or(limit, maxPause), maxPause)
	}
	return limit
}

// longestIdle returns the time within which a round must renew the copy of an idle connection, or else it ends up to refresh
// before its original. The default for half-closed connections is too short for that. o may be nil.
func (o *owners) longestIdle() time.Duration {
	if o == nil {
		return maxRarePause
	}

	const established = 1
	set := o.table.Timeouts()
	shortest := cmp.Or(uint32(set.TCP), tcpStates[established].timeout)
	if o.udp {
		shortest = min(shortest, cmp.Or(uint32(set.UDP), udpStates[0].timeout))
	}
	return (time.Duration(shortest) - unkeptTimeout) * time.Second
}

// needsRounds reports whether the copies need more than all records of the daemons. o may be nil.
func (o *owners) needsRounds() bool {
	return o != nil && (o.table.UsesPersistence() || o.table.UsesSNAT() || o.answeredUDP || o.shortestTimeout() < keptTimeout)
}
