package leasing

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// A short lease makes a failover fast, and a long one survives overload. Each request names its length, and a
// voter promises that length, so the holder may choose it anew in each round. A lost host sends nothing more, so its
// last lease is short unless there was trouble before, and then only as long as that trouble calls for.

// margin is how many times longer than the worst lateness a stretched lease is. The next one may be worse, a fence shuts
// early by a tenth, and a slow answer uses the lease up twice: on its own way, and until the next one arrives.
const margin = 4

// How long the lease stays stretched after the last trouble.
const (
	BriefStrain   = 3 * time.Second  // one hiccup is no reason for half a minute of slow failovers
	LastingStrain = 30 * time.Second // after trouble that a short lease would hardly have survived
)

// Step is the shortest extension of a lease. The requests in one round are sent at almost the same time.
const Step = time.Millisecond

// The values of lease.Cause.
const (
	SlowVoters = "slow-voters"
	SlowLeader = "slow-leader"
	NoLeader   = "no-leader"
	Failover   = "failover"
	Inherited  = "inherited"
)

// A Strain is a record of trouble.
type Strain struct {
	Length time.Duration // of the lease that it calls for
	Until  time.Duration
	Cause  string

	by string // id of the node with whose process it ends; "": none
}

// covers reports whether s makes o needless.
func (s Strain) covers(o Strain) bool {
	return s.by == o.by && s.Length >= o.Length && s.Until >= o.Until
}

// A Renewal chooses how long a lease a node asks for.
type Renewal struct {
	Timing  timing.Profile
	Without Rule // set by tests only
	// HasPermit reports whether this node is half of a pair, and serves on whether or not its peer answers.
	HasPermit func() bool

	Asked      time.Duration // when the voters were last asked
	Backed     time.Duration // the newest request that a majority has granted, or the lease's start; 0: no lease
	Length     time.Duration // of the newest request
	AskedUntil time.Duration // the latest end that a request has asked for
	Stretched  time.Duration // since when the lease is longer than usual; 0: it is not

	strains   []Strain            // certain or proven; none covers another, so a node has at most one of each grade
	cause     string              // of the last one that has set Length
	stalled   time.Duration       // when this node last found that it had not asked in time
	tardy     time.Duration       // the same for a delay that is no trouble by itself
	trips     roundTrips          // see Answered
	unsettled time.Duration       // see Troubled
	processes map[string]*process // by id
}

// grade returns the lease that bears such a lateness. It grows in steps of half a lease.
func (r *Renewal) grade(late time.Duration) time.Duration {
	if !r.Without.Keeps(Grade) {
		return r.Timing.Stretch
	}

	usual := r.Timing.Lease
	return min(max(margin*late, 2*usual).Round(usual/2), r.Timing.Stretch)
}

// note records trouble. A slight one does not prolong the lease that a worse one has called for.
func (r *Renewal) note(s Strain) {
	if !slices.ContainsFunc(r.strains, func(o Strain) bool { return o.covers(s) }) {
		r.strains = append(slices.DeleteFunc(r.strains, s.covers), s)
	}
}

// worst returns the trouble that calls for the longest lease now, or the zero Strain.
func (r *Renewal) worst(now time.Duration) (worst Strain) {
	for _, s := range r.strains {
		if now < s.Until && (s.Length > worst.Length || s.Length == worst.Length && s.Until > worst.Until) {
			worst = s
		}
	}
	return worst
}

// Strain returns the trouble that explains Length. It has only a Cause while the lease shrinks.
func (r *Renewal) Strain(now time.Duration) Strain {
	if s := r.worst(now); s.Length >= r.Length {
		return s
	}
	return Strain{Cause: r.cause}
}

// Longest returns the limit of a stretched lease. others is lease.Config.Longest.
func (r *Renewal) Longest(voters int, others func() time.Duration) time.Duration {
	if others == nil || voters < 2 { // a single voter needs no answers
		return r.Timing.Lease
	}
	return max(r.Timing.Lease, min(r.Timing.Stretch, others()))
}

// Strained reports whether recent trouble calls for a longer lease.
func (r *Renewal) Strained(now time.Duration) bool { return r.worst(now).Until != 0 }

// NoteFailover records that the lease of the node former, which was last heard at that time, has ended. Whatever has
// stopped it may strike its successor too.
func (r *Renewal) NoteFailover(former string, heard, ended time.Duration) {
	if r.Without.Keeps(AfterFailover) {
		r.note(Strain{Length: r.grade(ended - heard), Until: ended + BriefStrain, Cause: Failover})
		r.suspect(former, Failover, heard, ended)
	}
}

// NoteInheritance records that this node takes over a stretched lease, of which so much is left. If the load moves too,
// Watch soon notices it.
func (r *Renewal) NoteInheritance(now, left time.Duration) {
	s := Strain{Length: r.grade(left / margin), Until: now + BriefStrain, Cause: Inherited}
	if !r.Without.Keeps(InheritBriefly) {
		s.Until = now + LastingStrain
	}
	if r.Without.Keeps(Inherit) {
		r.note(s)
	}
}

// NoteDeposal records that raft has ended the leadership of this node, which has the lease.
func (r *Renewal) NoteDeposal(now time.Duration) { r.noteSilence(NoLeader, now, 0) }

// ChooseLength sets the length for the round that begins now. It is at least least, and stretched to at most longest.
func (r *Renewal) ChooseLength(now, least, longest time.Duration) {
	strain := r.worst(now)
	length := max(least, min(strain.Length, longest))
	if strain.Length >= r.Length {
		r.cause = strain.Cause
	}

	// Each round ends a little later than the last, so that the lease is still renewed while it shrinks: a fence
	// shuts early by a share of the time that was left, and a change of the voters waits for a renewal.
	if r.BoundsLong(now) && r.Without.Keeps(Taper) {
		length = max(length, min(r.AskedUntil+2*Step-now, r.Length))
	}
	r.Length, r.AskedUntil = length, max(r.AskedUntil, now+length)
}

// NoteLength records whether the lease that a majority has just granted is stretched.
func (r *Renewal) NoteLength(now, granted time.Duration) {
	if min(granted, r.Length) <= r.Timing.Lease {
		r.Stretched = 0
	} else if r.Stretched == 0 {
		r.Stretched = now
	}
}

// BoundsLong reports whether this node's requests may bind a voter for longer than an ordinary lease from now.
func (r *Renewal) BoundsLong(now time.Duration) bool { return r.AskedUntil > now+r.Timing.Lease }
