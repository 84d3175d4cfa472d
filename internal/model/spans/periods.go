package spans

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// A State says what the clients of a group got. The values are those of the API.
type State string

// The states of a Period.
const (
	Served  State = "serving"
	Moving  State = "moving"
	Nobody  State = "nobody"
	Unknown State = "unknown"
	// Partial is the state of an Outage that leaves a part of its groups served.
	Partial State = "partial"
)

// MaxMove is how long a former owner relays packets. A planned move that takes longer is an outage.
const MaxMove = 2 * time.Second

// A Period is a time of service, or a gap.
type Period struct {
	State   State
	Group   string
	Anycast bool
	Start   time.Time
	End     time.Time // zero: it goes on
	Causes  []string

	// Node has served. Lost means that it has recorded no end.
	Node     string
	EndCause string
	Lost     bool

	// Harmless means that a gap has concerned no client, as far as is known: the group had no VIPs, or had never been served.
	Harmless bool
	// FromProof means that a gap begins at the last proof of service.
	FromProof bool
	Doubt
	// Owners has the span before a gap and those within it, and Next the one that has ended it, if any. Told has the
	// marks of its events.
	Owners, Told []*Span
	Next         *Span
}

// EndedBy returns the node that has served after a gap, or "".
func (p Period) EndedBy() string { return cmp.Or(p.Next, &Span{}).Node }

// Periods returns who served each group when, and the gaps in between, sorted by their start.
func Periods(r Record) []Period { return historyOf(r).allPeriods() }

func (h history) allPeriods() (list []Period) {
	for _, s := range h.others[announced] {
		list = append(list, served(s))
	}
	for _, group := range slices.Sorted(maps.Keys(h.owned)) {
		list = append(list, h.periods(group)...)
	}
	for i := range list {
		if list[i].End.Equal(forever) {
			list[i].End = time.Time{}
		}
	}
	slices.SortStableFunc(list, func(a, b Period) int { return a.Start.Compare(b.Start) })
	return list
}

func served(s *Span) Period {
	if s.Unsure {
		return Period{State: Unknown, Group: s.Group, Start: s.Start, End: s.End, Causes: s.Causes}
	}
	return Period{
		State: Served, Group: s.Group, Anycast: s.Kind == announced, Start: s.Start, End: s.End, Causes: s.Causes,
		Node: s.Node, EndCause: s.EndCause, Lost: s.Ending == lost,
	}
}

func (h history) periods(group string) (list []Period) {
	// last is the span that ends last, of those so far. Nothing before the first service is an outage.
	first := h.owned[group][0].Start
	last := &Span{Kind: Idle, Group: group, Start: first, End: first, Ending: Closed}
	for _, s := range h.owned[group] {
		if disproved := s.Kind == Serving && s.Ending == Closed && !s.End.After(s.Start); disproved || s.Kind == Unable {
			continue
		}
		if last.End.Before(s.Start) {
			list = append(list, h.gap(last, s)...)
		} else if s.Other == last.Node && !s.Handed && s.Start.Sub(s.Heard) < maxUnaware {
			list = append(list, contested(s))
		}
		switch n := len(list) - 1; {
		case s.Kind == lastHeard:
		case n >= 0 && list[n].Node == s.Node && list[n].End.Equal(s.Start) && s.Kind != last.Kind && !s.Unsure:
			list[n].End, list[n].EndCause, list[n].Lost = s.End, s.EndCause, s.Ending == lost
		default:
			list = append(list, served(s))
		}
		if !s.End.Before(last.End) {
			last = s
		}
	}
	if last.Ending != ongoing {
		list = append(list, h.gap(last, nil)...)
	}
	return list
}

// contested returns the time before a takeover from an owner that went on serving. Clients may have reached that, or not.
func contested(next *Span) Period {
	p := Period{State: Unknown, Group: next.Group, Start: next.Heard, End: next.Start, Harmless: next.Kind == Idle}
	p.Causes = []string{next.Node + " took over because it no longer heard " + next.Other + ", which went on serving"}
	if next.inferred {
		// Events do not show whether an owner had its network.
		p.State, p.FromProof, p.Estimate, p.Causes = Nobody, true, true, []string{next.Other + stoppedAnswering}
	}
	return p
}

// sameOutage is how far the starts and the ends of one outage may differ between groups.
const sameOutage = time.Second

// An Outage is a gap that some groups share, or a time in which some of their services got nothing.
type Outage struct {
	Period
	Groups []string
	// Services have failed for reasons of their own. If a Partial outage has none, it is one of the directors' programs.
	Services []Service
}

// Outages returns those of the sorted periods in which clients got nothing, or may have got nothing. Groups that have
// failed together for the same causes, and have the same next owner, share one entry with the earliest start and the latest end.
func Outages(periods []Period) (list []Outage) {
	recent := 0
	for _, p := range periods {
		if p.Harmless || p.State == Served || p.State == Moving {
			continue
		}
		for recent < len(list) && p.Start.Sub(list[recent].Start) > sameOutage {
			recent++
		}
		i := slices.IndexFunc(list[recent:], func(o Outage) bool {
			together := cmp.Or(o.End, forever).Sub(cmp.Or(p.End, forever)).Abs() <= sameOutage
			alike := o.State == p.State && slices.Equal(o.Causes, p.Causes) && o.EndedBy() == p.EndedBy()
			return together && alike && !slices.Contains(o.Groups, p.Group)
		})
		if i < 0 {
			list = append(list, Outage{Period: p, Groups: []string{p.Group}})
			continue
		}
		o := &list[recent+i]
		o.End, o.Groups = Later(o.End, p.End), append(o.Groups, p.Group)
		o.Add(p.Doubt)
		slices.Sort(o.Groups)
	}
	return list
}
