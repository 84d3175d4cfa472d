package spans

import (
	"maps"
	"slices"
	"time"
)

// A node keeps only its newest events. This file finds the tenures of older releases whose first event has expired.

// expiredUntil returns the time before which a node may have served under a release without a record, and its events
// of that have expired. It is zero if there is no such time.
func (r *reading) expiredUntil(node string, oldest Event) time.Time {
	var first *Span
	for i := range r.Spans {
		if s := &r.Spans[i]; s.Kind == Run && s.Node == node && (first == nil || s.Event < first.Event) {
			first = s
		}
	}
	m, _ := r.member(node)
	firstStart := oldest.Kind == "started" && oldest.Since.IsZero()
	switch {
	case m.Witness, first != nil && first.First && first.Event <= oldest.Number:
	case first != nil && first.Event < oldest.Number:
		return first.Start
	case !firstStart:
		return oldest.Time
	}
	return time.Time{}
}

// recall adds the tenures that a node has reported, and that began before its oldest event. With goOn, its events say
// how those end that have lasted until then.
func (r *reading) recall(node string, oldest time.Time, goOn bool) {
	var reports []*Span
	for i := range r.Spans {
		if s := &r.Spans[i]; s.Kind == Reported && s.Other == node && s.Start.Before(oldest) {
			reports = append(reports, s)
		}
	}
	slices.SortFunc(reports, byStart)
	last := map[string]*Span{}
	for _, report := range reports {
		s := last[report.Group]
		// Several members, or several runs of one, have heard of the same tenure.
		if s == nil || report.Start.After(s.End.Add(Accuracy)) {
			s = r.add(Span{Kind: Serving, Node: node, Group: report.Group, Start: report.Start, Causes: report.Causes})
			last[s.Group] = s
		}
		s.End = Later(s.End, report.End)
		if goOn && !s.End.Before(oldest) {
			r.newest[s.Group] = s
		}
	}
}

// recallFormer recalls the tenures of the nodes that have no events at all. A new member gets none of those that have left.
func (r *reading) recallFormer(events map[string][]Event) {
	heard := map[string]time.Time{}
	for _, s := range r.Spans {
		if s.Kind == Reported && events[s.Other] == nil {
			heard[s.Other] = Later(heard[s.Other], s.End)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(heard)) {
		r.add(Span{Kind: forgotten, End: heard[node].Add(copyAge)})
		r.recall(node, forever, false)
	}
}

// backdate moves the start of a tenure of which the events have only the end. It began when the group was last handed to
// its node, or continues the one that the node was last known to have.
func (r *reading) backdate(s *Span) {
	before := &Span{}
	consider := func(o *Span) {
		if o.owns() && o.Group == s.Group && o.Start.Before(s.Start) && !o.Start.Before(before.Start) {
			before = o
		}
	}
	for _, o := range r.list {
		consider(o)
	}
	for i := range r.Spans {
		consider(&r.Spans[i])
	}
	switch {
	case before.Ending == HandedOver && before.Heir == s.Node:
		s.Start = Earlier(s.Start, before.End)
	case before.inferred && before.Ending == Open && before.Node == s.Node:
		s.Start, s.Causes = before.Start, before.Causes
		r.drop(before)
	}
	if s.Start.Equal(s.End) {
		r.drop(s)
	}
}

func (r *reading) drop(s *Span) {
	r.list = slices.DeleteFunc(r.list, func(o *Span) bool { return o == s })
}
