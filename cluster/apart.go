package cluster

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"
)

// An apartWatch finds members that both answer this node, but not each other. This node may be all that joins them to a
// majority, and nothing else would show it here.
type apartWatch struct {
	since   map[[2]string]time.Time // by the ids of the two, the lower first; only the peer loop uses it
	lasting atomic.Pointer[[][2]string]
}

// note takes the answers to a round of hellos, each of which may take as long as timeout.
func (w *apartWatch) note(now time.Time, timeout time.Duration, answers map[string]hello) {
	since := map[[2]string]time.Time{}
	for _, h := range answers {
		for _, other := range answers {
			if slices.Contains(h.Silent, other.Address) {
				since[[2]string{min(h.ID, other.ID), max(h.ID, other.ID)}] = now
			}
		}
	}

	for ids, began := range w.since {
		if _, goesOn := since[ids]; goesOn {
			since[ids] = began
		}
	}
	w.since = since

	// A member notices that another is back only when its running round has ended, and the next one has begun.
	patience := timeout + settledInterval*3/2
	lasting := slices.DeleteFunc(slices.Collect(maps.Keys(since)), func(ids [2]string) bool { return now.Sub(since[ids]) < patience })
	w.lasting.Store(&lasting)
}

// among returns State.Apart. It leaves out planned work on a drained member.
func (w *apartWatch) among(members []Member) (list [][2]string) {
	lasting := w.lasting.Load()
	if lasting == nil {
		return nil
	}

	for _, ids := range *lasting {
		two := slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return m.Drained || m.Waiting != "" || !slices.Contains(ids[:], m.ID) })
		if len(two) == 2 {
			list = append(list, [2]string{two[0].Name, two[1].Name})
		}
	}
	slices.SortFunc(list, func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
	return list
}
