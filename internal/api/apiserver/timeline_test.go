package apiserver

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

// timelineOfEvents returns the timeline of a record that has only events, as that of a time before 0.6.0 does.
func timelineOfEvents(events api.Events, status api.Status, now time.Time) api.Timeline {
	return timelineOf(withStatus(recordOfEvents(events, status, now), status))
}

func recordOfEvents(events api.Events, status api.Status, now time.Time) spans.Record {
	record := spans.Record{Now: now}
	add := func(name, silent string) {
		if slices.ContainsFunc(record.Members, func(m spans.Member) bool { return m.Name == name }) {
			return
		}
		var n api.NodeStatus
		if i := slices.IndexFunc(status.Nodes, func(n api.NodeStatus) bool { return n.Name == name }); i >= 0 {
			n = status.Nodes[i]
		}
		record.Members = append(record.Members, spans.Member{Name: name, Witness: n.Role == api.RoleWitness, Silent: silent})
		if heard := now.Add(-time.Duration(n.AbsentSeconds) * time.Second); silent != "" {
			record.Spans = append(record.Spans, spans.Span{Kind: spans.Silence, Other: name, Heard: heard, Start: heard, End: now, Ending: spans.Closed})
		}
	}
	for _, n := range events.Silent {
		add(n.Node, cmp.Or(n.Reason, "no answer"))
	}
	for _, n := range status.Nodes {
		add(n.Name, "")
	}
	for _, e := range events.Events {
		add(e.Node, "")
		record.Events = append(record.Events, spans.Event{
			Number: api.EventNumber(e.ID), Time: e.Time, Since: e.Since, Took: time.Duration(e.TotalMS) * time.Millisecond, Term: e.Term,
			Node: e.Node, Kind: e.Kind, Cause: e.Cause, Former: e.Former, From: e.From, To: e.To, Groups: e.Groups, OneOwner: e.OneOwner,
		})
	}
	return record
}

func TestTimeline(t *testing.T) {
	zero := time.Unix(1e9, 0)
	for _, c := range []struct {
		name    string
		events  string // second, node, kind, a term or group, and a successor
		silent  string
		serving string // for 10 s, at second 100
		want    string
	}{
		{"a lost lease", "1 d1 active 2, 10 d1 standby 2, 11 d2 active 3", "", "d2", "d1 1-10, nobody 10-11, d2 11-"},
		{"a transfer", "1 d1 active 2, 10 d1 standby 2 d2, 11 d2 active 3", "", "d2", "d1 1-10, moving 10-11, d2 11-"},
		{"a slow transfer", "1 d1 active 2, 10 d1 standby 2 d2, 13 d2 active 3", "", "d2", "d1 1-10, nobody 10-13, d2 13-"},
		{"a failed transfer", "1 d1 active 2, 10 d1 standby 2 d2, 11 d1 active 3", "", "d1", "d1 1-10, nobody 10-11, d1 11-"},
		{"a crash", "1 d1 active 2, 20 d2 active 3, 50 d1 started", "", "d2", "d1 1-19?, nobody 19-20, d2 20-"},
		{"a crash without a successor", "1 d1 active 2, 50 d1 started", "", "", "d1 1-50?, nobody 50-"},
		{"a silent director in between", "1 d1 active 2, 10 d1 standby 2, 30 d1 active 4", "d2", "d1", "d1 1-10, unknown 10-30, d1 30-"},
		{"no term for the silent one", "1 d1 active 2, 10 d1 standby 2, 30 d1 active 3", "d2", "d1", "d1 1-10, nobody 10-30, d1 30-"},
		{"a silent witness", "1 d1 active 2, 10 d1 standby 2, 30 d1 active 4", "w", "d1", "d1 1-10, nobody 10-30, d1 30-"},
		{"a removed member", "1 d1 active 2, 10 d1 standby 2, 30 d1 active 4, 40 d1 member-removed", "", "d1", "d1 1-10, unknown 10-30, d1 30-"},
		{"a silent one serves", "1 d1 active 2, 10 d1 standby 2", "d2", "d2", "d1 1-10, unknown 10-90, d2 90-"},
		{"copies of a dead one", "1 d1 active 2, 10 d1 standby 2, 11 d2 active 5, 30 d1 active 6", "d2", "d1", "d1 1-10, nobody 10-11, d2 11-29, unknown 29-30, d1 30-"},
		{"a dead one without a successor", "1 d2 active 2, 2 d2 serving a", "d2", "", "d2 1-60, unknown 60-, a:d2 2-60"},
		{"a silent one goes on", "1 d2 active 2", "d2", "d2", "d2 1-"},
		{"a silent one serves again", "1 d2 active 2, 20 d1 active 3, 30 d1 standby 3", "d2", "d2", "d2 1-19, unknown 19-20, d1 20-30, unknown 30-90, d2 90-"},
		{"both serve", "1 d1 active 2, 5 d2 active 2, 8 d2 standby 2", "", "d1", "d1 1-, d2 5-8"},
		{"groups", "1 d1 serving a, 2 d2 serving a, 3 d1 serving b, 5 d1 reserve a, 9 d2 started", "", "", "a:d1 1-5, a:d2 2-9?, b:d1 3-"},
	} {
		status := api.Status{Nodes: []api.NodeStatus{{Name: "d1", Role: api.RoleDirector}, {Name: "d2", Role: api.RoleDirector, AbsentSeconds: 40}, {Name: "w", Role: api.RoleWitness}}}
		if c.serving != "" {
			status.Serving = &api.Serving{Node: c.serving, Seconds: 10}
		}
		var events api.Events
		if c.silent != "" {
			events.Silent = []api.SilentNode{{Node: c.silent}}
		}
		for text := range strings.SplitSeq("0 d1 started, 0 d2 started, "+c.events, ", ") {
			e, second, last := api.Event{TotalMS: 1000}, 0, ""
			_, _ = fmt.Sscan(text, &second, &e.Node, &e.Kind, &last, &e.To)
			_, _ = fmt.Sscan(last, &e.Term)
			e.Time, e.Groups = zero.Add(time.Duration(second)*time.Second), []string{last}
			events.Events = append(events.Events, e)
		}
		timeline := timelineOfEvents(events, status, zero.Add(100*time.Second))
		var got []string
		for _, p := range append(timeline.Periods, timeline.Groups...) {
			text := strings.TrimPrefix(p.Group+":"+p.Node, ":")
			if p.State != api.PeriodServing {
				text = p.State
			}
			text += fmt.Sprintf(" %.0f-", p.Start.Sub(zero).Seconds())
			if !p.End.IsZero() {
				text += fmt.Sprintf("%.0f", p.End.Sub(zero).Seconds())
			}
			if p.EndEstimated {
				text += "?"
			}
			got = append(got, text)
		}
		if got := strings.Join(got, ", "); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestTimelineShowsNoOutageShorter(t *testing.T) {
	zero := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		events              string // second, node, kind, since, former
		silent, owner, want string
	}{
		"a lost host":                 {"20 d2 active 15 d1", "d1", "d2", "d1 1, nobody 15, d2 20"},
		"it has rebooted":             {"20 d2 active 15 d1, 50 d1 started 10", "", "d2", "d1 1, nobody 15, d2 20"},
		"with the successor's events": {"15 d2 outage, 20 d2 active 15 d1, 20 d2 outage-ended 15", "d1", "d2", "d1 1, nobody 15, d2 20"},
		"cut off":                     {"18 d1 standby, 20 d2 active 15 d1", "", "d2", "d1 1, nobody 15, d2 20"},
		"cut off without knowing":     {"20 d2 active 15 d1, 40 d1 standby", "", "d2", "d1 1, nobody 15, d2 20"},
		"all hosts down":              {"50 d1 started 10, 52 d1 active", "", "d1", "d1 1, nobody 10, d1 52"},
		"a planned reboot":            {"20 d2 active 0 d1", "d1", "d2", "d1 1, d2 20"},
		"a dead program":              {"10 d1 outage, 11 d1 standby, 11 d2 active 0 d1", "", "d2", "d1 1, nobody 10, d2 11"},
		"a silent one in between":     {"10 d1 outage, 11 d1 standby, 30 d1 active 0 d2", "d2", "d1", "d1 1, unknown 10, d1 30"},
		"a replica leads in between":  {"2 d3 started, 90 d2 active 0 d3", "d1", "d2", "d1 1, nobody 59, d2 90"},
		"and with its events":         {"2 d3 started, 58 d2 outage, 90 d2 active 0 d3, 90 d2 outage-ended 58", "d1", "d2", "d1 1, nobody 58, d2 90"},
		"and is replaced itself":      {"2 d3 started, 90 d2 active 88 d3", "d1", "d2", "d1 1, nobody 59, d2 90"},
		"a removed one in between":    {"90 d2 active 0 d3", "d1", "d2", "d1 1, unknown 60, d2 90"},
		"an owner in between":         {"90 d3 standby, 90 d2 active 0 d3", "d1", "d2", "d1 1, unknown 60, d2 90"},
		"dead on a lone director":     {"10 d1 outage, 20 d1 outage-ended 10", "d2", "d1", "d1 1, nobody 10, d1 20"},
		"still dead":                  {"10 d1 outage", "d2", "d1", "d1 1, nobody 10"},
		"dead on both":                {"10 d1 outage, 11 d1 standby, 12 d2 active 0 d1, 12 d2 outage, 30 d2 outage-ended 12", "", "d2", "d1 1, nobody 10, d2 30"},
	} {
		var events api.Events
		if c.silent != "" {
			events.Silent = []api.SilentNode{{Node: c.silent}}
		}
		for text := range strings.SplitSeq("0 d1 started, 0 d2 started, 1 d1 active, "+c.events, ", ") {
			e, second, since := api.Event{Groups: []string{api.DefaultGroup}, OneOwner: true}, 0, 0
			_, _ = fmt.Sscan(text, &second, &e.Node, &e.Kind, &since, &e.Former)
			if e.Time = zero.Add(time.Duration(second) * time.Second); since > 0 {
				e.Since = zero.Add(time.Duration(since) * time.Second)
			}
			events.Events = append(events.Events, e)
		}
		status := api.Status{Serving: &api.Serving{Node: c.owner, Seconds: 99}, Nodes: []api.NodeStatus{{Name: c.silent, AbsentSeconds: 40}}}
		var got []string
		for _, p := range timelineOfEvents(events, status, zero.Add(100*time.Second)).Periods {
			got = append(got, fmt.Sprint(cmp.Or(p.Node, p.State), " ", p.Start.Sub(zero).Seconds()))
		}
		if got := strings.Join(got, ", "); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
