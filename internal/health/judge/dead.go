package judge

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A failure is the time for which a destination has been failing its checks. The time of remove_after stands still while
// the destination is in use although it fails, as when all servers fail. It starts again when another director takes over.
type failure struct {
	since   time.Time     // zero = it does not fail
	excused time.Duration // the part of that time in which it was paused
	paused  bool          // since the newest verdict, it has been in use or passing
	dead    bool          // in the newest verdict
}

// noteFailures brings the failures up to date before a new verdict. The lack of a first result is no failure.
func (s *service) noteFailures(now time.Time) {
	for i := range s.servers {
		one := &s.servers[i]
		switch {
		case one.checked() != 0:
			one.failure = failure{}
		case one.failure.since.IsZero():
			one.failure.since = now
		case one.failure.paused:
			one.failure.excused += now.Sub(s.decided)
		}
	}
	if s.open {
		s.ignored = now
	}
	s.decided = now
}

// dead reports whether a destination has failed for long enough to be removed. resting means that it is drained,
// weightless or deleted. It is false where that has no effect.
func (s *service) dead(one *server, resting, deleted bool, now time.Time) bool {
	f, limit := one.failure, s.source.Health.RemoveAfter.Duration()
	if f.since.IsZero() || one.allowed > 0 {
		return false
	}

	// The default delay is for TCP connections, and must not keep UDP flows with a program that has stopped.
	holdsFlows := deleted && s.source.DeleteDelay == 0 && s.source.RemovesFailed()
	if (resting && s.source.RemovesDead() || holdsFlows) && s.reached(f.since.Add(ipvs.DeadAfter), now) {
		return true
	}

	isOut := !resting && s.source.RemovesFailed()
	switch {
	case limit == 0 && (isOut || s.source.Health.WhenDown == ipvs.WhenDownDrain):
		return false
	case f.dead:
		return true
	case f.paused:
		return false
	case limit == 0:
		since, silent := one.silentSince(s.ignored)
		return silent && s.reached(since.Add(ipvs.DeadAfter), now)
	}
	return s.reached(f.since.Add(f.excused+limit), now)
}

// silentSince returns since when no probe of the destination has had an answer, but no time before earliest. A command
// that fails does not tell whether it got one, and leaves that to the other checks.
func (v *server) silentSince(earliest time.Time) (since time.Time, silent bool) {
	since = earliest
	for _, c := range v.slots {
		switch a := c.current(); {
		case a == nil || a.passing:
			return since, false
		case c.target.check.definition.Exec != nil:
		case a.evidence.SilentSince.IsZero():
			return since, false
		case a.evidence.SilentSince.After(since):
			since, silent = a.evidence.SilentSince, true
		default:
			silent = true
		}
	}
	return since, silent
}

// recovering reports whether each failing check has passed its newest probe. Such a server may only be waiting because
// it is unstable, and its connections work.
func (v *server) recovering() bool {
	return !slices.ContainsFunc(v.slots, func(c slot) bool {
		a := c.current()
		passed := a != nil && !a.evidence.Failed && !a.evidence.Ended.IsZero()
		return c.share() == 0 && !passed
	})
}

// reached reports whether the time due has come. If not, it asks for another verdict then.
func (s *service) reached(due, now time.Time) bool {
	if now.Before(due) {
		s.decideAgain(due)
		return false
	}
	return true
}
