package api

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"time"
)

// The states of a Period.
const (
	PeriodServing = "serving"
	PeriodMoving  = "moving"  // between two directors in a planned move; the former one relays packets if it can
	PeriodNobody  = "nobody"  // an outage: the group had no owner, or one that could not serve its clients
	PeriodUnknown = "unknown" // the events of a director that may have been active are missing
)

const (
	maxMove    = 2 * time.Second  // how long a former director relays packets; a planned move that takes longer is an outage
	maxUnaware = 10 * time.Second // how long an owner may be cut off before it steps down
)

// MaxPeriods is the maximum length of each list of a Timeline. The newest periods are kept.
const MaxPeriods = 500

// Timeline says who served when. It is derived from the events of the members, and so reaches back as far as they do.
// Times are by the clocks of the nodes.
type Timeline struct {
	Now time.Time `json:"now"`
	// Periods covers the role of the active director without a hole, oldest first. Two periods overlap if clocks differ,
	// or if both halves of a pair served.
	Periods []Period `json:"periods"`
	// Groups has the periods in which a director served a group, oldest first. For a group with one owner it also has
	// those in between, like Periods.
	Groups []Period     `json:"groups,omitempty"`
	Silent []SilentNode `json:"silent"` // members whose events are missing
}

// Period is a span of a Timeline.
type Period struct {
	State    string    `json:"state"`
	Node     string    `json:"node,omitempty"` // that served
	Group    string    `json:"group,omitempty"`
	OneOwner bool      `json:"one_owner,omitempty"` // Group is no anycast group
	Start    time.Time `json:"start"`
	End      time.Time `json:"end,omitzero"` // zero: it goes on
	Cause    string    `json:"cause"`        // of the start, as text
	EndCause string    `json:"end_cause,omitempty"`
	// EndEstimated means that the node recorded no end, as after a crash. End is the last proof of service;
	// with events from before 0.5.0, it is the latest possible time.
	EndEstimated bool `json:"end_estimated,omitempty"`
	// StartEstimated means that an outage begins at the last proof of service, and so may have been shorter.
	StartEstimated bool `json:"start_estimated,omitempty"`
}

// A stint is a period in which a director served.
type stint struct {
	Period
	term  uint64
	ended ending
	heir  string    // to whom it handed over; empty: its end was not planned
	freed time.Time // by then the predecessor had stopped serving

	former  string    // Event.Former
	heard   time.Time // when former was last heard; zero: it has handed over
	lacked  time.Time // the start of the outage before it, as far as its own node knows
	proof   time.Time // the last proof of service, if the true end is not known
	failed  bool      // EventOutage has ended it
	owns    bool      // its node has been the owner ever since that
	resumes bool      // its node has served before, and heard of no owner since
	removed time.Time // when the group left the table
}

// An ending says how the end of a stint is known.
type ending int

const (
	recordedEnd   ending = iota // from an event of its node, if it has ended at all
	unrecordedEnd               // its node has started, or begun to serve, again
	unheardEnd                  // its node does not answer
	lostEnd                     // its successor has stopped hearing it
)

const stoppedAnswering = " stopped answering" // after the node's name

// TimelineOf derives the timeline from all events, and from the present status.
func TimelineOf(events Events, status Status, now time.Time) Timeline {
	t := Timeline{Now: now, Periods: []Period{}, Silent: orEmpty(events.Silent)}
	owners := map[string]*Serving{"": status.Serving}
	for _, g := range status.Groups {
		if g.OneOwner {
			owners[g.Name] = g.Owner
		}
	}
	stints := stintsOf(events.Events)
	endSilent(stints, events, status.Nodes, owners, now)
	owned := map[string][]stint{"": nil} // by group; "" is the default group
	for _, s := range stints {
		if s.Group == "" || s.OneOwner {
			owned[s.Group] = append(owned[s.Group], s)
		} else {
			t.Groups = append(t.Groups, s.Period)
		}
	}
	for group, s := range owners {
		// The event with which the owner began may be forgotten, or missing.
		if s != nil && !slices.ContainsFunc(owned[group], func(o stint) bool { return o.Node == s.Node && (o.End.IsZero() || o.owns) }) {
			start := now.Add(-time.Duration(s.Seconds) * time.Second)
			owned[group] = append(owned[group], stint{Period: Period{State: PeriodServing, Node: s.Node, Start: start, Cause: s.Cause}, freed: start})
		}
	}
	complete := completeness(events, status)
	for _, group := range slices.Sorted(maps.Keys(owned)) {
		_, exists := owners[group]
		for _, p := range periodsOf(owned[group], complete, len(status.Nodes) > 2) {
			if p.Group, p.OneOwner = group, group != ""; group == "" {
				t.Periods = append(t.Periods, p)
			} else if exists || !p.End.IsZero() || p.State == PeriodServing { // a deleted group lacks no owner
				t.Groups = append(t.Groups, p)
			}
		}
	}
	slices.SortStableFunc(t.Groups, func(a, b Period) int { return a.Start.Compare(b.Start) })
	t.Periods, t.Groups = t.Periods[max(0, len(t.Periods)-MaxPeriods):], newest(t.Groups)
	return t
}

// endSilent ends the open stints of silent nodes at their last answer, unless they are known to go on.
func endSilent(stints []stint, events Events, nodes []NodeStatus, owners map[string]*Serving, now time.Time) {
	silent := func(node string) bool {
		return slices.ContainsFunc(events.Silent, func(n SilentNode) bool { return n.Node == node })
	}
	for i, s := range stints {
		if !s.End.IsZero() || !silent(s.Node) {
			continue
		}
		succeeded := slices.IndexFunc(stints[i+1:], func(o stint) bool { return o.Group == s.Group })
		if owner := owners[s.Group]; owner != nil && owner.Node == s.Node && succeeded < 0 {
			continue
		}
		heard := now
		if at := slices.IndexFunc(nodes, func(n NodeStatus) bool { return n.Name == s.Node }); at >= 0 {
			heard = now.Add(-time.Duration(nodes[at].AbsentSeconds) * time.Second)
		}
		stints[i].End, stints[i].ended, stints[i].EndCause = later(s.Start, heard), unheardEnd, "its later events are missing"
		if succeeded < 0 || s.Group != "" {
			continue
		}
		// A replica or a witness may lead in between, and hand over. If its events reach back, they show that it never served.
		next, proof := &stints[i+1+succeeded], heard.Add(-time.Second) // AbsentSeconds is rounded down
		before := func(e Event) bool { return e.Node == next.former && e.Time.Before(heard) }
		if !silent(next.former) && proof.Before(next.freed) && slices.ContainsFunc(events.Events, before) {
			next.former, next.heard = s.Node, earlier(proof, cmp.Or(next.lacked, proof))
		}
	}
}

// newest drops the oldest periods beyond MaxPeriods, but those that go on last: a group that has never moved keeps its lane.
func newest(list []Period) []Period {
	excess := len(list) - MaxPeriods
	list = slices.DeleteFunc(list, func(p Period) bool {
		if excess <= 0 || p.End.IsZero() {
			return false
		}
		excess--
		return true
	})
	return list[max(0, excess):]
}

// periodsOf returns the stints of one group, and the gaps between them. complete is from completeness. With terms,
// each owner of the default group has a term of its own.
func periodsOf(stints []stint, complete func(from, to time.Time) bool, terms bool) (list []Period) {
	slices.SortStableFunc(stints, func(a, b stint) int { return a.Start.Compare(b.Start) })
	add := func(p Period) {
		if n := len(list) - 1; n >= 0 && p.State == PeriodNobody && list[n].State == PeriodNobody && !list[n].End.Before(p.Start) {
			list[n].End = p.End // the owner in between served no client
		} else if !p.End.Equal(p.Start) || p.State == PeriodServing {
			list = append(list, p)
		}
	}
	var last stint // of those so far, the one that ends last
	for i, s := range stints {
		if i+1 < len(stints) {
			s.precede(stints[i+1])
		}
		if !s.proof.IsZero() && s.proof.Before(s.End) {
			s.End = later(s.Start, s.proof)
		}
		var gap Period
		if !last.End.IsZero() && last.End.Before(s.Start) {
			// Each term has one leader, but half of a pair serves without a term of its own.
			adjacent := s.term != 0 && last.term != 0 && s.term-last.term <= 1 && terms
			gap = gapAfter(last, s.Start, adjacent || s.former == last.Node || s.resumes && s.Node == last.Node || complete(last.End, s.Start))
			if last.heir == s.Node && s.Start.Sub(last.End) < maxMove {
				gap = Period{State: PeriodMoving, Start: last.End, End: s.Start, Cause: "a planned move from " + last.Node + " to " + s.Node}
			}
		}
		// The predecessor's events may be missing, or it may have been cut off without knowing.
		if !s.lacked.IsZero() && (gap.State == "" && s.lacked.After(last.Start) || gap.State == PeriodUnknown && last.ended != unheardEnd) {
			start := later(s.lacked, later(last.Start, gap.Start))
			if gap.End = start; gap.State != "" {
				add(gap)
			}
			gap = Period{State: PeriodNobody, Start: start, End: s.Start, StartEstimated: true, Cause: cmp.Or(s.former, "the owner") + stoppedAnswering}
		}
		add(gap)
		if !s.failed || s.End.After(s.Start) {
			add(s.Period)
		}
		if !s.removed.IsZero() {
			add(gapAfter(s, s.removed, true))
			last = stint{}
		} else if last.Node == "" || s.End.IsZero() || !last.End.IsZero() && s.End.After(last.End) {
			last = s
		}
	}
	if !last.End.IsZero() {
		add(gapAfter(last, time.Time{}, complete(last.End, time.Time{})))
	}
	return list
}

func earlier(a, b time.Time) time.Time { return slices.MinFunc([]time.Time{a, b}, time.Time.Compare) }

func later(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }

// precede corrects the end of s by what its successor knows.
func (s *stint) precede(next stint) {
	silent, known := s.ended == unheardEnd, next.former == s.Node
	unrecorded := silent || s.ended == unrecordedEnd
	switch heard := known && !next.heard.IsZero() && s.heir == "" && !s.failed && (silent || next.heard.Before(s.End)); {
	case heard && unrecorded:
		s.End, s.proof, s.EndEstimated, s.ended, s.EndCause = next.Start, next.heard, true, lostEnd, s.Node+stoppedAnswering
	case heard && !s.End.After(next.Start): // a host that is cut off loses its clients before its lease
		s.proof = later(next.heard, s.End.Add(-maxUnaware)) // the successor may have been away itself
	case known && silent: // it was switched off before its last events were copied
		s.End, s.heir, s.ended, s.EndCause = later(s.Start, next.freed), next.Node, recordedEnd, "handed over to "+next.Node
	case unrecorded && next.freed.Before(s.End):
		s.End = later(s.Start, next.freed)
	}
}

// gapAfter returns the period from the end of s to end. certain says that no unknown director served in it.
func gapAfter(s stint, end time.Time, certain bool) Period {
	if s.ended == unheardEnd {
		return Period{State: PeriodUnknown, Start: s.End, End: end, Cause: s.Node + " no longer answers, so it is not known how long it went on serving"}
	}
	if s.failed && (certain || s.owns) || s.ended == lostEnd {
		return Period{State: PeriodNobody, Start: s.End, End: end, StartEstimated: true, Cause: s.EndCause}
	}
	if !certain {
		return Period{State: PeriodUnknown, Start: s.End, End: end, Cause: "the events of a director that may have served are missing"}
	}
	return Period{State: PeriodNobody, Start: s.End, End: end, StartEstimated: !s.proof.IsZero(), Cause: s.Node + ": " + s.EndCause}
}

// stintsOf pairs the events that begin and end a director's service. The result is ordered like events.
func stintsOf(events []Event) (list []stint) {
	type key struct{ node, group string }
	open := map[key]int{} // the newest stint of each owner
	end := func(k key, at time.Time, how ending, e Event) {
		i, ok := open[k]
		if !ok {
			return
		}
		s := &list[i]
		if s.owns = e.Kind == EventOutage; !s.owns {
			delete(open, k)
		}
		if e.Kind == GroupWithdrawn && e.From == "" && e.To == "" { // no lease has ended
			s.removed = at
		}
		if !s.End.IsZero() {
			return
		}
		s.End, s.ended, s.EndCause, s.heir, s.proof, s.failed = at, how, e.Cause, e.To, e.Since, s.owns
		if how == unrecordedEnd {
			s.EndEstimated, s.EndCause = true, "the agent recorded no end: it was killed, or its host went down"
		}
	}
	for _, e := range events {
		groups := e.Groups
		switch e.Kind {
		case StateActive, StateStandby:
			groups = []string{""}
		case "started":
			for k := range open {
				if k.node == e.Node {
					end(k, e.Time, unrecordedEnd, e)
				}
			}
		}
		for _, g := range groups {
			if g == DefaultGroup && e.OneOwner {
				g = ""
			}
			k := key{e.Node, g}
			switch e.Kind {
			case StateStandby, GroupReserve, GroupWithdrawn, EventOutage:
				end(k, e.Time, recordedEnd, e)
			case StateActive, GroupServing, EventOutageEnded:
				if i, ok := open[k]; ok && e.Kind == EventOutageEnded && list[i].Start.Equal(e.Time) { // a takeover has ended it
					list[i].lacked = e.Since
					continue
				}
				freed := e.Time.Add(-time.Duration(e.TotalMS) * time.Millisecond)
				end(k, freed, unrecordedEnd, Event{})
				open[k] = len(list)
				p := Period{State: PeriodServing, Node: e.Node, Group: g, OneOwner: e.OneOwner, Start: e.Time, Cause: e.Cause}
				list = append(list, stint{Period: p, term: e.Term, freed: freed, former: e.Former, heard: e.Since, lacked: e.Since, resumes: e.Former == "" && !e.Since.IsZero()})
			}
		}
	}
	return list
}

// completeness returns a function that reports whether no director's events are missing in a span. A zero end is now.
func completeness(events Events, status Status) func(from, to time.Time) bool {
	var since time.Time
	seen, last := map[string]bool{}, map[string]time.Time{}
	for _, n := range status.Nodes {
		seen[n.Name] = n.Role == RoleWitness
	}
	silent := slices.DeleteFunc(slices.Clone(events.Silent), func(n SilentNode) bool { return seen[n.Node] })
	for _, e := range events.Events {
		if e.Kind == EventOutage { // it may be dated before the first start of its node
			continue
		}
		last[e.Node] = e.Time
		forgotten := !seen[e.Node] && e.Kind != "started" || e.Former != "" && !seen[e.Former]
		if seen[e.Node] = true; forgotten || e.Kind == EventMemberRemoved || e.Kind == EventMemberReplaced || e.Kind == "recovered" {
			since = e.Time
		}
	}
	return func(from, to time.Time) bool {
		return !from.Before(since) && !slices.ContainsFunc(silent, func(n SilentNode) bool { return to.IsZero() || to.After(last[n.Node]) })
	}
}

// timeline asks agent for the status, and for as many events as limit allows.
func timeline(ctx context.Context, agent Agent, limit int) (Timeline, error) {
	status, err := agent.Status(ctx)
	if err != nil {
		return Timeline{}, err
	}
	events, err := agent.Events(ctx, EventQuery{Limit: cmp.Or(limit, max(len(status.Nodes), 1)*MaxEvents)})
	if err != nil {
		return Timeline{}, err
	}
	return TimelineOf(events, status, time.Now().UTC().Truncate(time.Millisecond)), nil
}

func (rs *resources) getTimeline(w http.ResponseWriter, r *http.Request) error {
	t, err := timeline(r.Context(), rs.agent, 0)
	if err != nil {
		return err
	}
	return writeLarge(w, r, func() any { return t })
}

// Timeline returns who served when.
func (c *Client) Timeline(ctx context.Context) (t Timeline, err error) {
	if _, err = c.do(ctx, http.MethodGet, "/v1/timeline", nil, nil, &t); err != nil && KindOf(err) == NotFound { // an older release
		return timeline(ctx, c, MaxEvents)
	}
	return t, err
}
