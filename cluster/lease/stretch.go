package lease

import (
	"time"
)

// A short lease makes a failover fast, and a long one survives overload. Each request names its length, and a
// voter promises that length, so the leader may choose it anew in each round. A lost host sends nothing more, so its
// last lease is short unless there was trouble before.

// How long the lease stays stretched after the last trouble.
const (
	briefStrain   = 3 * time.Second  // a lost message is no reason for half a minute of slow failovers
	lastingStrain = 30 * time.Second // after trouble that a short lease would hardly have survived
)

// A Cause is a kind of trouble that stretches the lease.
type Cause string

// The causes.
const (
	SlowVoters Cause = "slow-voters" // a majority did not answer in time
	SlowLeader Cause = "slow-leader" // the leader did not ask in time
	NoLeader   Cause = "no-leader"   // raft ended the leadership of the node that has the lease
	Failover   Cause = "failover"    // the former leader's lease ran out
	Inherited  Cause = "inherited"   // the former leader's lease was stretched
)

// A Stretch describes a lease that is longer than usual. Times are since boot.
type Stretch struct {
	Length time.Duration // of the newest request; 0: the lease is not stretched
	Cause  Cause         // of the trouble that keeps it stretched for longest
	Since  time.Duration
	Until  time.Duration // it begins to shrink then, unless there is more trouble
}

// strain is a node's record of trouble.
type strain struct {
	until time.Duration
	cause Cause
}

// note records trouble that counts until then.
func (s *strain) note(cause Cause, until time.Duration) {
	if until > s.until {
		s.cause, s.until = cause, until
	}
}

// Strained reports whether this node has seen trouble recently, whether or not its lease may stretch.
func (h *holder) Strained() bool { return h.cfg.Now() < h.strain.until }

// Stretch describes this node's lease.
func (h *holder) Stretch() Stretch {
	if h.phase != Held || h.cfg.Now() >= h.until || h.stretched == 0 {
		return Stretch{}
	}
	return Stretch{Length: h.length, Cause: h.strain.cause, Since: h.stretched, Until: h.strain.until}
}

// longest returns the lease to ask for under strain.
func (h *holder) longest() time.Duration {
	t, voters := h.cfg.Timing, len(h.cfg.Raft.Voters())
	if h.cfg.Longest == nil || voters < 2 || voters == 2 && h.cfg.Hold { // such a leader needs no answers
		return t.Lease
	}
	return max(t.Lease, min(t.Stretch, h.cfg.Longest()))
}

// watch records trouble with the renewals. Only the majority counts, so a voter that is gone strains nothing.
func (h *holder) watch(now time.Duration) {
	lease, age := h.cfg.Timing.Lease, now-h.backed
	unanswered := h.backed < h.asked && now-h.asked >= h.interval()
	if h.backed == 0 || !unanswered && age < lease/2 || now < h.until && !h.promise.applies(stretchEarly) {
		return
	}
	cause, memory := SlowVoters, briefStrain
	if now-h.asked >= lease/2 {
		cause = SlowLeader
	}
	if age >= lease*3/4 && h.promise.applies(remember) {
		memory = lastingStrain
	}
	h.strain.note(cause, now+memory)
}

// chooseLength sets the length for the round that begins now.
func (h *holder) chooseLength(now time.Duration) {
	lease := h.cfg.Timing.Lease
	length := lease
	if now < h.strain.until && !h.fitness.now.Barred {
		length = h.longest()
	}
	// Each round ends a little later than the last, so that the lease is still renewed while it shrinks: a fence
	// shuts early by a share of the time that was left, and a change of the voters waits for a renewal.
	if h.boundsLong(now) && h.promise.applies(taper) {
		length = max(length, min(h.askedUntil+2*leaseStep-now, h.length))
	}
	h.length, h.askedUntil = length, max(h.askedUntil, now+length)
}

// noteLength records whether the lease that a majority has just granted is stretched.
func (h *holder) noteLength(now, granted time.Duration) {
	if min(granted, h.length) <= h.cfg.Timing.Lease {
		h.stretched = 0
	} else if h.stretched == 0 {
		h.stretched = now
	}
}

// boundsLong reports whether this node's requests may bind a voter for longer than an ordinary lease from now.
func (h *holder) boundsLong(now time.Duration) bool { return h.askedUntil > now+h.cfg.Timing.Lease }
