package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

const (
	// maxBlind is how long the leader may go without looking at the directors. They report each fault for at
	// least that long, so it misses none.
	maxBlind = 3 * time.Second
	// probation is how long a failback must last to be a success. Some faults show only on the active director.
	probation = 5 * time.Minute
	// failbackPause is added to a director's time after a failed failback, and doubles with each further one.
	failbackPause, maxFailbackPause = 10 * time.Second, time.Hour
)

// A Failback is a planned move to a director with a higher preference than the leader's, or with a higher
// Group.Rank than that of a group's owner. The zero value is none.
type Failback struct {
	ID, Name string        // of the director
	After    time.Duration // its Config.Failback, plus the pause after Failures
	Due      time.Time     // zero: the director is not ready, so its time is not running
	Failures int           // failbacks to it that have failed in a row, or have not lasted

	// Obstacle is the Why of the Handicap that holds the failback up, and Remedy says what ends it; "": none does.
	Obstacle, Remedy string
}

// reason returns the reason of the move, for people.
func (f Failback) reason() string {
	return fmt.Sprintf("%s: %s is preferred, and has been eligible for %v", lease.FailsBack, f.Name, f.After)
}

// A claimant is another director as the leader sees it when it decides on a failback.
type claimant struct {
	entry
	after      time.Duration // its Config.Failback
	preference int
	ready      bool     // it answers, is eligible, knows the connections, and has no obstacle
	obstacle   Handicap // zero: none
}

// failbacks decides when the leader hands over to a preferred director. It reads no clock and does no I/O.
//
// Each failback goes to a strictly higher preference, on which all nodes agree. So whatever their settings and
// releases, failbacks alone never pass leadership round in a circle.
type failbacks struct {
	term  uint64
	seen  time.Time            // the last call of next
	since map[string]time.Time // by id: since when a preferred director has been ready

	last     string    // id of the target of the newest attempt
	tried    time.Time // when that was made; zero: it has been judged
	failures int       // of the attempts to last
}

// next returns the failback that is pending at the time now, for the leader of term, which has the preference own.
func (f *failbacks) next(now time.Time, term uint64, own int, others []claimant) Failback {
	if !f.tried.IsZero() { // this node still leads, or leads again
		if f.failures++; now.Sub(f.tried) >= probation {
			f.failures = 0
		}
		f.tried, f.since = time.Time{}, nil
	}
	if term != f.term || now.Sub(f.seen) > maxBlind {
		f.since = nil
	}
	others = slices.DeleteFunc(slices.Clone(others), func(c claimant) bool { return c.after <= 0 || c.preference <= own })
	since := map[string]time.Time{}
	for _, c := range others {
		if c.ready {
			since[c.ID] = cmp.Or(f.since[c.ID], now)
		}
	}
	f.term, f.seen, f.since = term, now, since
	if len(others) == 0 {
		return Failback{}
	}
	// Waiting for the highest preference saves a second move.
	best := slices.MinFunc(others, func(a, b claimant) int {
		return cmp.Or(trueFirst(a.ready, b.ready), cmp.Compare(b.preference, a.preference), f.plan(a).Due.Compare(f.plan(b).Due), cmp.Compare(a.ID, b.ID))
	})
	return f.plan(best)
}

func (f *failbacks) plan(c claimant) Failback {
	plan := Failback{ID: c.ID, Name: cmp.Or(c.Name, c.ID), After: c.after, Obstacle: c.obstacle.Why, Remedy: c.obstacle.Remedy}
	if c.ID == f.last && f.failures > 0 {
		plan.Failures = f.failures
		plan.After += min(failbackPause<<min(f.failures-1, 16), maxFailbackPause)
	}
	if c.ready {
		plan.Due = f.since[c.ID].Add(plan.After)
	}
	return plan
}

// attempt records that the leader hands over to the director with that id. The next call of next judges the result.
func (f *failbacks) attempt(now time.Time, id string) {
	if id != f.last {
		f.last, f.failures = id, 0
	}
	f.tried = now
}
