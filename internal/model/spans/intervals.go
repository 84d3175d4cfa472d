package spans

import (
	"slices"
	"sort"
	"time"
)

// forever is the end of what goes on.
var forever = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// Earlier returns the earlier of two times.
func Earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

type interval struct{ from, to time.Time }

// shared returns for how long s and i overlap. It is negative if they do not touch.
func (i interval) shared(s *Span) time.Duration {
	if s.End.Before(i.from) || s.Start.After(i.to) {
		return -1
	}
	return Earlier(i.to, s.End).Sub(Later(i.from, s.Start))
}

// intervals are sorted, and do not overlap.
type intervals []interval

func (list intervals) without(from, to time.Time) (rest intervals) {
	if len(list) == 0 || !from.Before(to) || to.Before(list[0].from) || from.After(list[len(list)-1].to) {
		return list
	}
	for _, i := range list {
		if i.from.Before(from) {
			rest = append(rest, interval{i.from, Earlier(i.to, from)})
		}
		if i.to.After(to) {
			rest = append(rest, interval{Later(i.from, to), i.to})
		}
	}
	return rest
}

// An index finds the spans near a gap, so that a long record is not searched once for each.
type index struct {
	// list is sorted by start. reach has the latest end up to each of its spans.
	list  []*Span
	reach []time.Time
}

func (x index) with(s *Span) index {
	reach := s.End
	if n := len(x.reach); n > 0 {
		reach = Later(reach, x.reach[n-1])
	}
	return index{append(x.list, s), append(x.reach, reach)}
}

// near returns the spans that touch i, and possibly others.
func (x index) near(i interval) []*Span {
	first, _ := slices.BinarySearchFunc(x.reach, i.from, time.Time.Compare)
	list := x.list[first:]
	return list[:sort.Search(len(list), func(n int) bool { return list[n].Start.After(i.to) })]
}
