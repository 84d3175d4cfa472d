package leasing

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// A short lease makes a failover fast, and a long one survives overload. Each request names its length, and a
// voter promises that length, so the holder may choose it anew in each round. A lost host sends nothing more, so its
// last lease is short unless there was trouble before.

// How long the lease stays stretched after the last trouble.
const (
	BriefStrain   = 3 * time.Second  // a lost message is no reason for half a minute of slow failovers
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

// A Strain is a node's record of trouble.
type Strain struct {
	Until time.Duration
	Cause string
}

// extend replaces s by o, if that lasts longer.
func (s *Strain) extend(o Strain) {
	if o.Until > s.Until {
		*s = o
	}
}

// A Renewal chooses how long a lease a node asks for.
type Renewal struct {
	Timing  timing.Profile
	Without Rule // set by tests only

	Strain     Strain        // the longest that is certain or proven
	Asked      time.Duration // when the voters were last asked
	Backed     time.Duration // the newest request that a majority has granted, or the lease's start; 0: no lease
	Length     time.Duration // of the newest request
	AskedUntil time.Duration // the latest end that a request has asked for
	Stretched  time.Duration // since when the lease is longer than usual; 0: it is not

	stalled   time.Duration       // when this node last found that it had not asked in time
	certain   Strain              // see Note
	unsettled time.Duration       // see Troubled
	processes map[string]*process // by id
}

// Longest returns the lease to ask for under strain. others is lease.Config.Longest.
func (r *Renewal) Longest(voters int, others func() time.Duration) time.Duration {
	if others == nil || voters < 2 { // a single voter needs no answers
		return r.Timing.Lease
	}
	return max(r.Timing.Lease, min(r.Timing.Stretch, others()))
}

// Strained reports whether this node has seen trouble recently.
func (r *Renewal) Strained(now time.Duration) bool { return now < r.Strain.Until }

// Watch records trouble with the renewals of a lease that ends at until. Only the majority counts, so a voter that is
// gone strains nothing. answered returns when the newest request that a node has answered was sent.
func (r *Renewal) Watch(now, until time.Duration, answered func(id string) (sent time.Duration, votes bool)) {
	lease, age := r.Timing.Lease, now-r.Backed
	unanswered := r.Backed < r.Asked && now-r.Asked >= r.Timing.Interval()
	if r.Backed == 0 || !unanswered && age < lease/2 || now < until && !r.Without.Keeps(StretchEarly) {
		return
	}
	cause := SlowVoters
	if now-r.Asked >= lease/2 {
		r.stalled = now
	}
	if r.Backed < r.stalled && now-r.stalled < lease/2 { // the voters have hardly had time to answer since
		cause = SlowLeader
	}
	r.Note(cause, now, BriefStrain)
	switch {
	case age < lease*3/4 || !r.Without.Keeps(Remember):
	case cause == SlowLeader:
		r.Note(cause, now, LastingStrain)
	default:
		for id := range r.processes {
			if sent, votes := answered(id); votes && (now-sent >= lease/2 || !r.Without.Keeps(OnlySilent)) {
				r.suspect(id, cause, now)
			}
		}
	}
}

// NoteFailover records that the lease of the node former ran out then. Whatever has stopped it may strike its successor too.
func (r *Renewal) NoteFailover(former string, ended time.Duration) {
	if r.Without.Keeps(AfterFailover) {
		r.Note(Failover, ended, BriefStrain)
		r.suspect(former, Failover, ended)
	}
}

// NoteInheritance records that this node takes over a stretched lease. If the load moves too, Watch soon notices it.
func (r *Renewal) NoteInheritance(now time.Duration) {
	if r.Without.Keeps(Inherit) {
		r.Note(Inherited, now, BriefStrain)
	}
	if !r.Without.Keeps(InheritBriefly) {
		r.Note(Inherited, now, LastingStrain)
	}
}

// ChooseLength sets the length for the round that begins now. It is at least least, and longest under strain.
func (r *Renewal) ChooseLength(now, least, longest time.Duration) {
	length := least
	if r.Strained(now) {
		length = max(length, longest)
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
