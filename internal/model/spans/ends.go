package spans

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// CopyInterval is the time between two copies of a member's spans while none begins or ends.
	CopyInterval = 10 * time.Second
	// copyAge is the greatest age of a copy while its author can pass on news. Nobody can vouch for an older one.
	copyAge = CopyInterval + 3*time.Second
	// maxUnaware is how long an owner may be cut off before it loses its lease.
	maxUnaware = 10 * time.Second

	stoppedAnswering = " stopped answering"
)

// A history is a Record whose spans have their best known ends. Its lists are sorted by start.
type history struct {
	Record
	// owned is by group, runs by node, and absences has the spans in which others miss each node.
	owned, runs, absences map[string][]*Span
	others                map[Kind][]*Span
	byGroup               map[string]index
	// directors also has former members.
	directors []string
}

func byStart(a, b *Span) int {
	return cmp.Or(a.Start.Compare(b.Start), a.End.Compare(b.End), cmp.Compare(a.ID, b.ID))
}

func historyOf(r Record) history {
	h := history{r, map[string][]*Span{}, map[string][]*Span{}, map[string][]*Span{}, map[Kind][]*Span{}, map[string]index{}, nil}
	all := fromEvents(r)
	for _, s := range r.Spans {
		all = append(all, &s)
	}
	slices.SortStableFunc(all, byStart)
	for _, m := range r.Members {
		h.runs[m.Name] = nil
	}
	for _, s := range all {
		switch {
		case s.owns():
			h.owned[s.Group] = append(h.owned[s.Group], s)
		case s.Kind == Run:
			h.runs[s.Node] = append(h.runs[s.Node], s)
		case s.Kind == Silence, s.Kind == Unconnected, s.Kind == Arrival, s.Kind == Removal && s.Other != "":
			h.absences[s.Other] = append(h.absences[s.Other], s)
		default:
			h.others[s.Kind] = append(h.others[s.Kind], s)
		}
	}
	h.directors = slices.DeleteFunc(slices.Sorted(maps.Keys(h.runs)), func(node string) bool { m, _ := r.member(node); return m.Witness })
	for _, s := range all {
		if s.Ending == Open && !s.inferred {
			h.extend(s)
		}
	}
	for group, list := range h.owned {
		for i, s := range list {
			if s.Other != "" && !s.Heard.IsZero() {
				h.testify(s, list[:i])
			}
		}
		slices.SortStableFunc(h.owned[group], byStart)
	}
	for _, s := range all {
		if s.Group != "" || s.Kind == Unfit {
			h.byGroup[s.Group] = h.byGroup[s.Group].with(s)
		}
	}
	return h
}

// extend moves the end of an open span to the last sign of life of its author, which would have passed on an earlier end.
func (h history) extend(s *Span) {
	runs, limit := h.runs[s.Node], forever
	switch i := slices.IndexFunc(runs, func(run *Span) bool { return run.Start.After(s.End) }); {
	case i >= 0:
		s.End, s.Ending, limit = Later(s.End, runs[i].Heard), lost, runs[i].Start
		s.EndCause = strings.Join(append([]string{s.Node + stoppedAnswering}, runs[i].Causes...), ": ")
	case h.answers(s.Node):
		s.End, s.Ending = forever, ongoing
		return
	default:
		s.EndCause = s.Node + stoppedAnswering
	}
	limit = Earlier(limit, s.End.Add(copyAge))

	// A sign of life after a takeover may come from a new run that has passed nothing on.
	takesOver := func(next *Span) bool { return next.Other == s.Node && next.Start.After(s.End) }
	if i := slices.IndexFunc(h.owned[s.Group], takesOver); i >= 0 && s.owns() {
		limit = Earlier(limit, h.owned[s.Group][i].Start)
	}

	for _, silence := range h.absences[s.Node] {
		if silence.Heard.Before(limit) {
			s.End = Later(s.End, silence.Heard)
		}
	}
	s.Estimate = s.Estimate || s.Kind == Serving
}

// testify corrects the end of an owner's span by what its successor has heard. before has the spans that precede next.
func (h history) testify(next *Span, before []*Span) {
	s, taken := &Span{Ending: Closed}, time.Time{}
	for _, candidate := range slices.Backward(before) {
		if candidate.Node == next.Other && !candidate.Start.After(next.Heard) {
			s = candidate
			break
		}
		if candidate.Other == next.Other && candidate.Start.Before(next.Heard) {
			taken = Later(taken, candidate.Start)
		}
	}
	// If an earlier takeover has ended that span, this one follows a tenure of which there is no copy.
	open := s.Ending == Open || s.Ending == lost && s.End.After(taken)
	recent := s.inferred || next.Heard.Sub(s.End) < copyAge && s.End.Sub(next.Heard) < maxUnaware
	// While the successor was down, the owner may have been down too.
	missed := s.Ending == Open && !s.inferred && h.started(next.Node, s.End, next.Heard)
	unended := open && recent && !missed && !s.End.After(next.Start) && !h.started(s.Node, s.Start, next.Heard)
	// An owner whose agent hangs serves until its lease ends, which may be just before the takeover.
	estimate := next.Start.Sub(next.Heard) > Accuracy
	if unended && s.Kind != Unable {
		s.Doubt = Doubt{}
		s.Add(Doubt{AtLeast: !next.Handed && h.couldNotTell(s, next)})
	}
	switch {
	case unended && next.Handed:
		s.End, s.Ending, s.Heir, s.EndCause = next.Heard, HandedOver, next.Node, "handed over to "+next.Node
	case next.Handed:
	case unended:
		s.End, s.Ending, s.Estimate = next.Heard, lost, s.Estimate || estimate
		if s.inferred {
			s.EndCause = s.Node + stoppedAnswering
		}
	case s.Ending == Failed && s.End.After(next.Heard) && !s.End.After(next.Start):
		// A host that is cut off loses its clients before its lease. After longer, the successor was away itself.
		if s.End.Sub(next.Heard) < maxUnaware {
			s.End, s.Estimate = next.Heard, s.Estimate || estimate
		}
	case s.End.Before(next.Heard) && len(h.unrecorded(next.Other, intervals{{next.Heard, next.Start}})) > 0:
		doubt := Doubt{Estimate: estimate}
		doubt.Add(Doubt{AtLeast: h.couldNotTell(s, next)})
		h.owned[next.Group] = append(h.owned[next.Group], &Span{
			Kind: lastHeard, Node: next.Other, Group: next.Group, Start: next.Heard, End: next.Heard,
			Ending: lost, EndCause: next.Other + stoppedAnswering, Doubt: doubt,
		})
	}
}

// couldNotTell reports whether the author of s kept its lease after it had lost its connections to its successor. The
// news of an earlier end would not have arrived.
func (h history) couldNotTell(s, next *Span) bool {
	return s.Ending == Open && slices.ContainsFunc(h.absences[s.Node], func(a *Span) bool {
		// The last hello comes a little before any loss of a host.
		early := a.Kind == Unconnected && a.Start.Before(next.Heard) || a.Kind == Silence && next.Heard.Sub(cmp.Or(a.Heard, a.Start)) > Accuracy
		return early && a.Node == next.Node && a.End.After(s.End)
	})
}

// started reports whether the agent of a node has started between two times.
func (h history) started(node string, from, to time.Time) bool {
	return slices.ContainsFunc(h.runs[node], func(run *Span) bool { return run.Start.After(from) && run.Start.Before(to) })
}

// unrecorded returns the parts of list for which spans of that node may be missing.
func (h history) unrecorded(node string, list intervals) intervals {
	runs, known := h.runs[node], time.Time{}
	if len(runs) == 0 && h.answers(node) {
		return nil
	}
	// A new member that has not passed on any span yet has not served before it came.
	changes := func(s *Span) bool { return s.Kind == Arrival || s.Kind == Removal }
	if i := slices.IndexFunc(h.absences[node], changes); len(runs) == 0 && i >= 0 && h.absences[node][i].Kind == Arrival {
		list = list.without(known, h.absences[node][i].Start)
	}
	for i, run := range runs {
		// A host that replaces another of the same name cannot say what that one has done last.
		// A run that comes from events has its end from the next start, so an upgrade leaves no such doubt.
		if replaces := i > 0 && run.Heard.IsZero() && !run.inferred && !runs[i-1].inferred; replaces {
			known = run.Start
		}
		list, known = list.without(known, run.End), run.End
	}
	for _, s := range h.absences[node] {
		if s.Kind != Removal {
			continue
		}
		back := forever
		if i := slices.IndexFunc(runs, func(run *Span) bool { return run.End.Sub(s.Start) > copyAge }); i >= 0 {
			back = runs[i].Start
		}
		list = list.without(s.Start, back)
	}
	return list
}
