package unserved

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// busy is the number of new connections between two scans after which a scan without any is hardly chance.
const busy = 10

// Relief returns the number of connections below which a full server gets new ones again.
func Relief(d ipvs.Destination) int64 {
	if d.Lower > 0 {
		return int64(d.Lower)
	}
	return (3*int64(d.Upper) + 3) / 4
}

// Full reports whether the kernel gives a server with that many active and inactive connections no new ones. Between
// Relief and the limit, that depends on whether it has reached the limit, which the kernel does not show.
func Full(d ipvs.Destination, connections int64, reached bool) bool {
	return d.Upper > 0 && (connections >= int64(d.Upper) || reached && connections >= Relief(d))
}

// A level is what the scans say about a server with a limit. They come once per reconcile.interval, so servers-full can
// miss a limit that is reached only briefly.
type level int

const (
	hasRoom    level = iota
	nearlyFull       // it may have reached the limit between two scans
	// It was full at the last scan. Since then it has taken too few connections to reach the limit again, or enough.
	refilling
	refilled
	full
)

// next returns the level after a further scan. Under steady demand, a server takes a batch of connections each time
// that it falls to Relief. One scan of refilling keeps that from ending the fault.
func (l level) next(d ipvs.Destination, c change) level {
	mayHaveReached := l != hasRoom && l != refilling
	switch {
	case Full(d, entries(c.now), mayHaveReached && c.opened() == 0):
		return full
	case l == full && c.opened() > int64(d.Upper)-Relief(d):
		return refilled
	case l == full && c.opened() > 0:
		return refilling
	case c.opened() >= busy && Full(d, entries(c.before)+c.opened(), false):
		return nearlyFull
	}
	return hasRoom
}

// A fill is the level of a server under the limits in its destination.
type fill struct {
	destination ipvs.Destination
	level       level
	since       time.Time // the last scan at which it did not count as full
}

// counts reports whether the server, which the table now has as d, counts as full.
func (f fill) counts(d ipvs.Destination) bool { return f.level >= refilling && f.hasLimitsOf(d) }

func (f fill) hasLimitsOf(d ipvs.Destination) bool {
	return f.destination.Upper == d.Upper && f.destination.Lower == d.Lower
}

// next returns the fill after a further scan.
func (f fill) next(d ipvs.Destination, c change) fill {
	if !f.counts(d) {
		f.since = c.began
	}
	if !f.hasLimitsOf(d) {
		f.level = hasRoom
	}
	return fill{d, f.level.next(d, c), f.since}
}
