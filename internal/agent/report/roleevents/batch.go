package roleevents

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

const (
	// gatherTime is how long the event of a group waits for those of other groups. The hooks of groups wait as long.
	gatherTime = 50 * time.Millisecond
	// namedGroups is the number of groups that a cause names. Event.Groups has all.
	namedGroups = 8
)

// A batch merges the events of groups that change together for the same cause. The loss of a host then takes one place
// in the log, and one message in a chat, however many groups it had.
type batch struct {
	add     func(api.Event)
	waiting []api.Event
	due     time.Time // of waiting
}

// take adds events, except for those of groups, which wait.
func (b *batch) take(list []api.Event) {
	for _, e := range list {
		if !e.OneOwner {
			b.add(e)
			continue
		}
		if len(b.waiting) == 0 {
			b.due = time.Now().Add(gatherTime)
		}
		if !b.merge(e) {
			b.waiting = append(b.waiting, e)
		}
	}
}

// merge adds the group of e to an event that waits, if the events of that group stay in their order. The result has the
// times of the group that was served last, or withdrawn first, so that two owners never seem to overlap.
func (b *batch) merge(e api.Event) bool {
	for i, other := range slices.Backward(b.waiting) {
		if slices.Contains(other.Groups, e.Groups[0]) {
			break
		}
		if other.Kind == e.Kind && other.Cause == e.Cause {
			if e.Time.After(other.Time) == (e.Kind == events.Serving) {
				b.waiting[i] = e
			}
			b.waiting[i].Groups = append(other.Groups, e.Groups...)
			return true
		}
	}
	return false
}

// release adds the events that are due, and returns the time until it must be called again.
func (b *batch) release() time.Duration {
	if left := time.Until(b.due); len(b.waiting) > 0 && left > 0 {
		return left
	}
	b.flush()
	return time.Hour
}

// flush adds all events that wait.
func (b *batch) flush() {
	for _, e := range b.waiting {
		slices.Sort(e.Groups)
		noun := "group "
		if len(e.Groups) > 1 {
			noun = "groups "
		}
		e.Cause = noun + shorten.Sentence(e.Groups, namedGroups, shorten.Of) + ": " + e.Cause
		b.add(e)
	}
	b.waiting = nil
}
