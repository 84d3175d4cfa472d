package track

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// startTime is how long a program has to come up after the hook that starts it.
	startTime = 3 * time.Second
	// earlyTime is how long after that hook a failure still counts as a failed start.
	earlyTime = 10 * time.Second
)

// A Start is the time that the owner of a group took to start its programs. Ended is zero until it has tried that.
type Start struct {
	Began, Ended time.Time
	// Untried means that the commands could not run, so a program that is missing has not failed.
	Untried bool
}

// SetOwned says which groups this director owns. Objects with OwnerOnly count only for those.
func (t *Tracker) SetOwned(groups map[string]Start) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.owned
	if maps.Equal(before, groups) {
		return
	}
	for _, e := range t.entries {
		if e.OwnerOnly && e.concerns(before) && !e.concerns(groups) {
			t.judgeStart(e)
		}
	}
	t.owned = groups // also without such objects: a reload may try one
	if !slices.ContainsFunc(slices.Concat(t.entries, t.trial), func(e *entry) bool { return e.OwnerOnly }) {
		return
	}
	for i, e := range t.entries {
		if !e.OwnerOnly {
			continue
		}
		// Results from before a start say nothing about the program, and must not delay its first success.
		outdated := e.concerns(before) != e.concerns(groups)
		for group, start := range groups {
			down := e.cause != "" || before[group].Untried && e.until.IsZero()
			outdated = outdated || down && e.failing.CountsFor(group) && start.Ended.After(before[group].Ended)
		}
		if outdated {
			t.entries[i] = newEntry(e.Object, e.past)
		}
	}
	t.wanted.Tell()
	t.changed.Tell()
}

// tried reports whether a hook that starts the program of e has run in this tenure.
func (t *Tracker) tried(e *entry) bool {
	for group, start := range t.owned {
		if e.failing.CountsFor(group) && !start.Ended.IsZero() && !start.Untried {
			return true
		}
	}
	return false
}

func (e *entry) concerns(groups map[string]Start) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(groups)), e.failing.CountsFor)
}

// idle reports whether e is only for groups that this director does not own. The caller holds t.mu.
func (t *Tracker) idle(e *entry) bool { return e.OwnerOnly && !e.concerns(t.owned) }

// due returns the groups for which an entry with OwnerOnly counts, and those that still wait for its program.
func (t *Tracker) due(e *entry) (counting, starting []string) {
	for group, start := range t.owned {
		overdue := time.Since(start.Ended) > startTime+time.Duration(e.Check.Interval)
		switch {
		case !e.failing.CountsFor(group):
		case !start.Ended.IsZero() && (overdue || !e.until.Before(start.Ended)):
			counting = append(counting, group)
		default:
			starting = append(starting, group)
		}
	}
	return counting, starting
}

// excused reports whether e counts for no group at present.
func (t *Tracker) excused(e *entry) bool {
	if !e.OwnerOnly {
		return false
	}
	counting, _ := t.due(e)
	return len(counting) == 0
}

// unstarted reports whether e has OwnerOnly, and in this tenure neither a verdict nor a hook that could run.
func (t *Tracker) unstarted(e *entry) bool {
	if !e.OwnerOnly || !e.until.IsZero() || e.cause != "" {
		return false
	}
	untried := false
	for group, start := range t.owned {
		untried = untried || start.Untried && e.failing.CountsFor(group)
	}
	return untried
}

// startHasFailed reports whether systemd says so after the hook that has started the unit of e.
func (t *Tracker) startHasFailed(e *entry) bool {
	for group, start := range t.owned {
		if e.failing.CountsFor(group) && !start.Ended.IsZero() && !e.last.began.Before(start.Ended) {
			return e.last.failedStart
		}
	}
	return false
}

// asOwner returns what a fault of an entry with OwnerOnly means for the groups of this director.
func (t *Tracker) asOwner(e *entry, f fault.Fault) (list []fault.Fault) {
	counting, starting := t.due(e)
	if len(starting) > 0 {
		list = append(list, fault.Fault{
			Code: fault.Starting, Subject: fault.Subject{Tracked: f.Tracked, Groups: ipvs.GroupNamesOf(starting...)},
			Message: e.notUp(), Since: f.Since, OwnerOnly: true,
		})
	}
	if len(counting) == 0 {
		return list
	}
	f.Groups, f.Worked = ipvs.GroupNamesOf(counting...), !e.until.IsZero()
	if f.Code != fault.TrackedUnknown {
		f.Remedy = cmp.Or(f.Remedy, "repair the program, and start it again with: ipvs-ha hooks run")
	}
	var took time.Duration
	for _, group := range counting {
		took = max(took, t.owned[group].Ended.Sub(t.owned[group].Began))
	}
	f.Delay += took + earlyTime
	return append(list, f)
}

func (o Object) notUp() string {
	if o.program() {
		return cmp.Or(o.Unit, o.String()) + " is still starting"
	}
	return "the program is starting: " + o.String() + " does not pass yet"
}
