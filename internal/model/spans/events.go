package spans

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// An Event has the fields of api.Event that tell who served. Number is that of its id, and Took the sum of its steps.
type Event struct {
	Number                              int64
	Time, Since                         time.Time
	Took                                time.Duration
	Term                                uint64
	Node, Kind, Cause, Former, From, To string
	Groups                              []string
	OneOwner                            bool
}

// Owned returns the groups with one owner that e concerns.
func (e Event) Owned() []string {
	switch {
	case e.Kind == "active" || e.Kind == "standby":
		return []string{DefaultGroup}
	case e.OneOwner:
		return e.Groups
	}
	return nil
}

// Begins returns the span that e begins for a group, or nil.
func (e Event) Begins(group string) *Span {
	if e.Kind != "active" && e.Kind != "serving" {
		return nil
	}
	s := &Span{Kind: Serving, Node: e.Node, Group: group, Start: e.Time, End: e.Time, Causes: []string{e.Cause}}
	if e.Former != "" {
		s.Other, s.Heard, s.Handed = e.Former, Earlier(e.Time, cmp.Or(e.Since, e.Time.Add(-e.Took))), e.Since.IsZero()
	}
	return s
}

// Ends reports whether e says that its node no longer has its groups.
func (e Event) Ends() bool {
	return e.Kind == "standby" || e.Kind == "withdrawn" || e.Kind == "reserve"
}

// End ends s. If its group has left the table, it returns the Removal.
func (e Event) End(s *Span) *Span {
	s.End, s.Ending, s.Heir, s.EndCause = Later(s.Start, e.Time), Failed, e.To, e.Cause
	if !e.Since.IsZero() {
		// An owner that gets no more answers may have lost its clients at the same time.
		s.End = Later(s.Start, e.Since)
		s.Add(Doubt{Estimate: e.Time.Sub(e.Since) > Accuracy/2})
	}
	if e.To != "" {
		s.Ending = HandedOver
	} else if leaseGoesOn := e.Kind == "withdrawn" && e.From == ""; leaseGoesOn && s.owns() {
		return &Span{Kind: Removal, Node: s.Node, Group: s.Group, Start: s.End, End: s.End, Ending: Closed}
	}
	return nil
}

// A reading turns the events of releases without a record, and those of anycast groups, into spans.
type reading struct {
	Record
	list  []*Span
	began map[*Span]Event
	// newest has the last span of each group of the node that is being read, and run its last Run.
	newest map[string]*Span
	run    *Span
	// expired means that the events lack the start of that run. undated has the tenures whose start they lack.
	expired bool
	undated []*Span
}

func fromEvents(record Record) []*Span {
	r, byNode := reading{Record: record, began: map[*Span]Event{}}, map[string][]Event{}
	for _, e := range r.Events {
		byNode[e.Node] = append(byNode[e.Node], e)
	}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		// Outages are dated back, so only the numbers show what their node was doing then.
		slices.SortStableFunc(byNode[node], func(a, b Event) int { return cmp.Compare(a.Number, b.Number) })
		r.readNode(node, byNode[node])
	}
	r.recallFormer(byNode)
	for _, e := range r.began {
		if e.Former != "" && byNode[e.Former] == nil {
			r.add(Span{Kind: forgotten, End: e.Time})
		}
	}
	for _, s := range r.undated {
		r.backdate(s)
	}
	slices.SortStableFunc(r.list, byStart)
	last := r.link()
	for _, o := range r.Owners {
		goesOn := func(s *Span) bool { return s.Node == o.Node && s.Group == o.Group && s.Ending == ongoing }
		switch s := last[o.Group]; {
		case len(r.recordedRuns(o.Node)) > 0, slices.ContainsFunc(r.list, goesOn):
		case s != nil && s.Node == o.Node && s.Ending == Open:
			s.End, s.Ending, s.EndCause = forever, ongoing, ""
		default:
			o.Kind, o.End, o.Ending = Serving, forever, ongoing
			r.add(o)
		}
	}
	return slices.DeleteFunc(r.list, func(s *Span) bool { return s.End.Before(r.Horizon) && s.Kind != announced })
}

func (r *reading) add(s Span) *Span {
	s.inferred, s.End = true, Later(s.Start, s.End)
	r.list = append(r.list, &s)
	return &s
}

// recordedRuns returns the starts of those runs of a node that have spans of their own, by the number of their first event.
func (r *reading) recordedRuns(node string) map[int64]time.Time {
	starts := map[int64]time.Time{}
	for i := range r.Spans {
		if s := &r.Spans[i]; s.Kind == Run && s.Node == node {
			starts[s.Event] = s.Start
		}
	}
	return starts
}

// align moves the events of older releases as far as the next recorded run has moved with the clocks.
func align(events []Event, runs map[int64]time.Time) {
	var by time.Duration
	for i, e := range slices.Backward(events) {
		if start, recorded := runs[e.Number]; recorded {
			by = start.Sub(e.Time)
		}
		events[i].Time = e.Time.Add(by)
		if !e.Since.IsZero() {
			events[i].Since = e.Since.Add(by)
		}
	}
}

func (r *reading) readNode(node string, events []Event) {
	runs, heard, recorded := r.recordedRuns(node), time.Time{}, false
	align(events, runs)
	for number := range runs {
		recorded = recorded || number < events[0].Number
	}
	until := r.expiredUntil(node, events[0])
	r.newest, r.run, r.expired = map[string]*Span{}, nil, !until.IsZero()
	if r.expired {
		r.add(Span{Kind: forgotten, End: until})
		r.recall(node, events[0].Time, !recorded)
	}
	for _, e := range events {
		if e.Kind == "started" {
			r.expired = false
			r.endAll(cmp.Or(e.Since, e.Time), lost, node+": the agent recorded no end: it was killed, or its host went down", e.Since.IsZero())
			_, recorded = runs[e.Number]
		}
		if heard = Later(heard, e.Time); len(e.Owned()) == 0 {
			for _, group := range e.Groups {
				r.read(e, group, announced)
			}
		}
		if recorded {
			continue
		}
		if r.run == nil && e.Kind != "outage" {
			r.run = r.add(Span{Kind: Run, Node: node, Start: e.Time})
		}
		// These releases dropped the events of a member that had left.
		if e.Kind == "member-removed" || e.Kind == "member-replaced" || e.Kind == "recovered" {
			r.add(Span{Kind: forgotten, End: e.Time})
		}
		for _, group := range e.Owned() {
			if r.expired && r.newest[group] == nil && e.Ends() {
				r.newest[group] = r.add(Span{Kind: Serving, Node: node, Group: group, Start: Earlier(events[0].Time, e.Time)})
				r.undated = append(r.undated, r.newest[group])
			}
			r.read(e, group, Serving)
		}
	}
	if r.answers(node) {
		r.endAll(forever, ongoing, "", false)
		return
	}
	for _, s := range r.Spans {
		if s.Kind == Silence && s.Other == node {
			heard = Later(heard, s.Heard)
		}
	}
	// Such a node passes nothing on by itself, so a standby may have taken over after the last copy of its events.
	if !slices.ContainsFunc(slices.Collect(maps.Values(r.newest)), func(s *Span) bool { return s.Ending == Open }) && r.run != nil {
		heard = events[len(events)-1].Time
	}
	r.endAll(heard, Open, node+stoppedAnswering, false)
}

// endAll ends the run that is being read. With latest, at is the latest possible time, and not the last proof.
func (r *reading) endAll(at time.Time, how Ending, cause string, latest bool) {
	for _, s := range append(slices.Collect(maps.Values(r.newest)), r.run) {
		if s != nil && s.Ending == Open {
			s.End, s.Ending, s.EndCause, s.Doubt = Later(s.Start, at), how, cause, Doubt{Estimate: how != ongoing, AtLeast: latest}
		}
	}
	r.newest, r.run = map[string]*Span{}, nil
}

// read takes an event for one group. kind is that of its service.
func (r *reading) read(e Event, group string, kind Kind) {
	s, next := r.newest[group], e.Begins(group)
	open := s != nil && s.Ending == Open
	switch {
	case next != nil:
		if open {
			s.End, s.Ending = Later(s.Start, e.Time.Add(-e.Took)), lost
		}
		next.Kind = kind
		r.newest[group] = r.add(*next)
		r.began[r.newest[group]] = e
	case e.Ends() && open:
		if removal := e.End(s); removal != nil {
			r.add(*removal)
		}
	case e.Kind == "outage":
		r.add(Span{Kind: ToldStart, Node: e.Node, Group: group, Start: e.Time, End: e.Time.Add(time.Millisecond)})
		if own := s != nil && s.Kind == Serving && !e.Time.Before(s.Start) && (open || e.Time.Before(s.End)); own {
			r.newest[group] = r.add(Span{
				Kind: Unable, Node: e.Node, Group: group, Start: e.Time, End: s.End, Causes: []string{strings.TrimPrefix(e.Cause, "group "+group+": ")},
				Ending: s.Ending, EndCause: s.EndCause, Doubt: Doubt{Estimate: true},
			})
			s.End, s.Ending, s.EndCause = e.Time, Closed, ""
		}
	case e.Kind != "outage-ended":
	case s != nil && !e.Time.After(s.Start):
		// A takeover has ended the outage. The events from which its author knew the start may be gone.
		if s.Handed || !e.Since.Equal(s.Heard) {
			r.add(Span{Kind: Unable, Node: e.Node, Group: group, Start: cmp.Or(e.Since, e.Time), End: e.Time, Ending: Closed})
		}
	case s == nil || s.Kind == Unable:
		s = cmp.Or(s, &Span{})
		r.newest[group] = r.add(Span{Kind: Serving, Node: e.Node, Group: group, Start: e.Time, End: s.End, Causes: []string{e.Cause}, Ending: s.Ending, Heir: s.Heir, EndCause: s.EndCause})
		s.End, s.Ending, s.EndCause = e.Time, Closed, ""
	}
}

// link compares each owner's span with the one before it, and returns the last span of each group.
func (r *reading) link() map[string]*Span {
	last, terms := map[string]*Span{}, map[string]uint64{}
	complete := !slices.ContainsFunc(r.list, func(s *Span) bool { return s.Kind == forgotten })
	for _, s := range r.list {
		if !s.owns() {
			continue
		}
		e, before, term := r.began[s], last[s.Group], terms[s.Group]
		if last[s.Group], terms[s.Group] = s, cmp.Or(e.Term, term); before == nil {
			continue
		}
		// Each term has one leader, but half of a pair serves without a term of its own.
		nextTerm := len(r.Members) > 2 && e.Term != 0 && term != 0 && e.Term-term <= 1
		resumes := e.Former == "" && !e.Since.IsZero() && before.Node == s.Node
		s.follows = before.Ending != Open && (nextTerm || resumes || e.Former == before.Node)
		if before.Ending == Open && complete && r.answers(e.Former) {
			// An absence is counted in whole seconds.
			before.End = before.End.Add(-time.Second)
		}
		if freed := s.Start.Add(-e.Took); (before.Ending == Open || before.AtLeast) && freed.Before(before.End) {
			before.End, before.AtLeast = Later(before.Start, freed), s.Kind != Unable
		}
	}
	return last
}
