package spans

import (
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// maxTakeover is the longest failover. No third director can have served unnoticed in so short a time.
	maxTakeover = 5 * time.Second
	// longGone is by how much a silence must precede a gap, so that one lost network cannot have caused both.
	longGone = 3 * time.Second
	// maxCauses limits the causes of one outage.
	maxCauses = 10
)

// A gap is the time between two spans of service.
type gap struct {
	interval
	last *Span
	next *Span // nil: nobody has served since
	// owners has the spans of those who had the lease in between, and told the marks of its events.
	owners, told []*Span
}

// gap returns the periods between two spans of service.
func (h history) gap(last, next *Span) []Period {
	g := gap{interval: interval{last.End, forever}, last: last, next: next}
	if next != nil {
		g.to = next.Start
	}
	near := h.byGroup[last.Group].near(g.interval)
	removal := slices.IndexFunc(near, func(s *Span) bool { return s.Kind == Removal && g.shared(s) >= 0 })
	if removal >= 0 {
		g.to, g.next = near[removal].Start, nil
	}
	for _, s := range near {
		within := !s.Start.Before(g.from) && s.Start.Before(g.to) || g.shared(s) > 0
		if s.owns() && s != last && within {
			g.owners = append(g.owners, s)
		} else if (s.Kind == ToldStart || s.Kind == ToldEnd) && g.shared(s) > 0 {
			g.told = append(g.told, s)
		}
	}
	brief := len(g.owners) == 0 && Earlier(g.to, h.Now).Sub(g.from) < MaxMove
	deleted := g.to.Equal(forever) && last.Group != DefaultGroup && !slices.Contains(h.Groups, last.Group)
	switch {
	case deleted, !g.from.Before(g.to), removal >= 0 && brief:
		return nil
	case brief && last.Ending == HandedOver && (next == nil || next.Node == last.Heir):
		return []Period{g.period(Moving, g.interval, "a planned move from "+last.Node+" to "+last.Heir)}
	case last.Kind == Idle && len(g.owners) > 0 && !g.owners[0].inferred:
		return []Period{g.period(Unknown, g.interval, "no proof of service yet: "+strings.Join(h.outage(g, g.interval).Causes, "; "))}
	}
	unvouched := g.unvouched(0)
	missing := h.missing(g, unvouched)
	if missing == "" {
		// Half of a pair has the lease without knowing whether its silent peer serves too.
		if len(h.Members) <= 2 {
			unvouched = intervals{g.interval}
		}
		p := h.outage(g, g.interval)
		p.Add(Doubt{Estimate: h.presumes(unvouched) || h.heirMayHaveServed(g)})
		return []Period{p}
	}
	var list []Period
	certain := intervals{g.interval}
	for _, i := range g.unvouched(Accuracy) {
		certain = certain.without(i.from, i.to)
		list = append(list, g.period(Unknown, i, append(g.causes(i).list(), missing)...))
	}
	for _, i := range certain {
		p := h.outage(g, i)
		p.Add(Doubt{AtLeast: true})
		list = append(list, p)
	}
	return list
}

func (g gap) period(state State, i interval, causes ...string) Period {
	harmless := g.last.Kind == Idle && (len(g.owners) == 0 || !g.owners[0].inferred)
	// Events do not say whether a group had VIPs.
	harmless = harmless || g.last.inferred && g.next != nil && g.next.Kind == Idle
	p := Period{State: state, Group: g.last.Group, Start: i.from, End: i.to, Causes: causes, Harmless: harmless, Told: g.told}
	if i.to.Equal(g.to) && g.next != nil && g.next.Kind != lastHeard {
		p.Next = g.next
	}
	return p
}

// unvouched returns the parts of g for which no owner says that clients got nothing. An owner that has left within
// the time least does not count.
func (g gap) unvouched(least time.Duration) intervals {
	rest := intervals{g.interval}
	for _, s := range append(slices.Clip(g.owners), g.next) {
		switch {
		case s == nil, g.cutOff(s.Node) && s != g.next:
			continue
		case s.follows:
			rest = rest.without(g.from, s.Start)
		case s.Other != "" && !s.Handed && !s.Heard.IsZero() && (s.inferred || s.Start.Sub(s.Heard) < maxTakeover):
			rest = rest.without(s.Heard, s.Start)
		}
		if s.Kind == Unable && (s.Ending == Closed || g.shared(s) >= least) {
			rest = rest.without(s.Start, s.End)
		}
	}
	return rest
}

func (g gap) cutOff(node string) bool {
	return slices.ContainsFunc(g.owners, func(s *Span) bool { return s.Node == node && s.CutOff })
}

// lacksGiver reports whether g ends with a handover by an agent that has left no record, as after a downgrade.
func (h history) lacksGiver(g gap) bool {
	if g.next == nil || !g.next.Handed {
		return false
	}
	covers := func(run *Span) bool { return !run.Start.After(g.next.Heard) && g.next.Heard.Sub(run.End) < copyAge }
	runs := h.runs[g.next.Other]
	return len(runs) > 0 && !slices.ContainsFunc(runs, covers)
}

// missing says which director may have served in those parts of g, or returns "".
func (h history) missing(g gap, parts intervals) string {
	if len(parts) == 0 {
		return ""
	}
	endless := g.last.Ending == Open && g.last.AtLeast
	expired := slices.ContainsFunc(h.others[forgotten], func(s *Span) bool { return s.End.After(g.from) })
	if expired || g.last.inferred && endless || h.lacksGiver(g) {
		return "the events of a director that may have served are missing"
	}
	for _, node := range h.directors {
		rest := h.unrecorded(node, parts)
		for _, s := range h.absences[node] {
			if len(rest) > 0 && s.Kind == Silence && g.trusts(s) {
				rest = rest.without(s.Start, s.End)
			}
		}
		if len(rest) > 0 {
			return node + " may have served, but its record of this time is missing"
		}
	}
	return ""
}

// presumes reports whether, for longer than Accuracy, only its silence shows that a director did not serve.
func (h history) presumes(parts intervals) bool {
	long := func(i interval) bool { return i.to.Sub(i.from) > Accuracy }
	return slices.ContainsFunc(h.directors, func(node string) bool { return slices.ContainsFunc(h.unrecorded(node, parts), long) })
}

// heirMayHaveServed reports whether g begins with a handover to a run that has no recorded end, as with a full disk.
func (h history) heirMayHaveServed(g gap) bool {
	for _, run := range slices.Backward(h.runs[g.last.Heir]) {
		if run.Start.Before(g.from) {
			return run.Ending == lost && run.End.Before(g.to)
		}
	}
	return false
}

// trusts reports whether a silence shows that a director did not serve in g. Its author may have been cut off instead,
// unless it has got the lease.
func (g gap) trusts(silence *Span) bool {
	if g.next != nil && g.next.Kind == lastHeard {
		return false
	}
	if silence.Node == "" {
		return g.next != nil && g.next.Node != silence.Other && g.last.Node == silence.Other
	}
	leased := g.next != nil && g.next.Node == silence.Node || slices.ContainsFunc(g.owners, func(s *Span) bool {
		return s.Node == silence.Node && !s.End.Before(g.to)
	})
	return leased && !g.cutOff(silence.Node) || g.from.Sub(silence.Start) > longGone && silence.Other != g.last.Node
}

// outage returns a part of g in which clients got nothing.
func (h history) outage(g gap, i interval) Period {
	p, causes := g.period(Nobody, i), g.causes(i)
	p.FromProof = g.last.Ending != lost || !g.last.AtLeast
	for _, s := range append([]*Span{g.last}, g.owners...) {
		if i.shared(s) >= 0 {
			p.Owners = append(p.Owners, s)
			p.Add(s.Doubt)
		}
	}
	p.Estimate = p.AtLeast || p.Estimate && i.to.Sub(i.from) > Accuracy
	p.Exact = p.Exact && g.last.Ending == Closed
	h.addObstacles(causes, p, interval{i.from, Earlier(i.to, h.Now)})
	p.Causes = causes.list()
	return p
}

// causes returns what the owners say about a part of g.
func (g gap) causes(i interval) *account {
	var a account
	for _, s := range append([]*Span{g.last}, g.owners...) {
		if i.shared(s) < 0 {
			continue
		}
		if tookOver := s.Node != g.last.Node && !s.Start.Before(g.from) && !s.CutOff; s.Kind == Unable && tookOver {
			a.addCauses(s, s.Node+" took over, but ")
		} else if s.Kind == Unable {
			a.addCauses(s, "")
		}
		// That an unable owner has given way is the remedy, and no cause.
		gaveWay := s.Kind == Unable && (s.CutOff || s.Ending == HandedOver || i.to.Sub(s.End) < MaxMove)
		switch {
		case s.EndCause == "" || !s.End.Before(i.to):
		case s.Ending == lost || s.Ending == Open:
			a.note(s.Node, s.EndCause)
		case !gaveWay:
			// A planned move alone does not say why clients had to wait.
			a.explained = a.explained || s.Ending != HandedOver
			a.add(s.Node, s.Node+": ", part{text: s.EndCause})
		}
	}
	return &a
}

// addObstacles adds why the other members did not end an outage sooner.
func (h history) addObstacles(a *account, p Period, i interval) {
	if i.to.Sub(i.from) <= MaxMove {
		return
	}
	owned := func(node string) bool {
		return slices.ContainsFunc(p.Owners, func(s *Span) bool { return s.Node == node })
	}
	for _, s := range slices.Concat(h.byGroup[""].near(i), h.byGroup[p.Group].near(i)) {
		if s.Kind == Unfit && i.shared(s) > MaxMove && !owned(s.Node) {
			a.addCauses(s, s.Node+" could not take over: ")
		}
	}
	for _, node := range slices.Sorted(maps.Keys(h.runs)) {
		runs, down := h.runs[node], false
		for n := 1; n < len(runs); n++ {
			down = down || !runs[n].Heard.IsZero() && i.shared(&Span{Start: runs[n-1].End, End: runs[n].Start}) > MaxMove
		}
		silent := slices.ContainsFunc(h.absences[node], func(s *Span) bool {
			return i.shared(s) > MaxMove && (p.Next == nil || p.Next.Node == s.Node)
		})
		switch {
		case owned(node):
		case down:
			a.note(node, "the agent of "+node+" was not running")
		case silent:
			a.note(node, node+" was down or unreachable")
		}
	}
}
