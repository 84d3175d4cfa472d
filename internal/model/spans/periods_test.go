package spans

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"
)

func second(n int64) time.Time { return time.Unix(1e9+n, 0) }

// TestEventsOfOlderReleases has events in the order in which their nodes have recorded them.
func TestEventsOfOlderReleases(t *testing.T) {
	recorded := []Span{
		{ID: "1", Kind: Run, Node: "d2", Start: second(15), End: second(100), Event: 4},
		{ID: "2", Kind: Serving, Node: "d2", Group: "a", Start: second(22), End: second(100), Other: "d1", Heard: second(18)},
	}
	upgraded := []Span{
		{ID: "1", Kind: Run, Node: "d1", Start: second(40), End: second(100), Event: 5},
		{ID: "2", Kind: Serving, Node: "d1", Group: "a", Start: second(42), End: second(100)},
	}
	for name, c := range map[string]struct {
		events string // second, node, kind, since, former
		spans  []Span
		want   string
	}{
		"an outage of another owner": {
			"20 d2 serving 18 d1, 30 d2 withdrawn, 40 d1 started 10, 42 d1 serving, 30 d1 outage, 42 d1 outage-ended 30", nil,
			"d1 5-18, nobody 18-20, d2 20-30, nobody 30-42, d1 42",
		},
		"a failure that is recorded after the move": {"10 d1 withdrawn, 9 d1 outage, 11 d2 serving 0 d1", nil, "d1 5-9, nobody 9-11, d2 11"},
		"a lease that is not renewed":               {"10 d1 withdrawn 9", nil, "d1 5-9, nobody 9"},
		"a group that returns":                      {"10 d1 deleted, 90 d1 serving", nil, "d1 5-10, d1 90"},
		"deleted in an outage":                      {"8 d1 outage, 10 d1 deleted, 90 d1 serving", nil, "d1 5-8, nobody 8-10, d1 90"},
		"an absent successor":                       {"80 d1 withdrawn, 90 d2 serving 7 d1", nil, "d1 5-80, nobody 80-90, d2 90"},
		"a removed owner":                           {"10 d1 withdrawn, 90 d1 serving 0 d3", nil, "d1 5-10, unknown 10-90, d1 90"},
		"a clock step after the upgrade":            {"18 d1 withdrawn, 35 d1 started", []Span{{ID: "1", Kind: Run, Node: "d1", Start: second(40), End: second(100), Event: 5}}, "d1 10-23, nobody 23"},
		"events that have been dropped since":       {"10 d1 withdrawn, 90 d1 serving", []Span{{ID: "1", Kind: Run, Node: "d2", Start: second(95), End: second(100), Event: 1}}, "d1 5-10, unknown 10-90, d1 90"},
		"the restart of an upgrade":                 {"18 d1 withdrawn, 40 d1 started 19", upgraded, "d1 5-18, nobody 18-42, d1 42"},
		"an upgraded successor":                     {"15 d2 started, 20 d2 serving 18 d1, 40 d1 started 10", recorded, "d1 5-18, nobody 18-22, d2 22"},
	} {
		r := Record{Now: second(100), Members: []Member{{Name: "d1"}, {Name: "d2"}}, Groups: []string{"a"}, Spans: c.spans}
		for text := range strings.SplitSeq("1 d1 started, 1 d2 started, 5 d1 serving, "+c.events, ", ") {
			var at, since int64
			e := Event{Number: int64(len(r.Events) + 1), Groups: []string{"a"}, OneOwner: true, From: "lease ended"}
			_, _ = fmt.Sscan(text, &at, &e.Node, &e.Kind, &since, &e.Former)
			e.Time = second(at)
			if since > 0 {
				e.Since = second(since)
			}
			if e.Kind == "deleted" {
				e.Kind, e.From = "withdrawn", ""
			}
			r.Events = append(r.Events, e)
		}
		var got []string
		for _, p := range Periods(r) {
			text := fmt.Sprint(cmp.Or(p.Node, string(p.State)), " ", p.Start.Unix()-1e9)
			if !p.End.IsZero() {
				text += fmt.Sprint("-", p.End.Unix()-1e9)
			}
			got = append(got, text)
		}
		if got := strings.Join(got, ", "); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// d1 is heard only by its beacons, so d2 has no copy of its second tenure.
func TestSecondTakeoverDoesNotExtendTheFirstOwner(t *testing.T) {
	r := Record{Now: second(100), Members: []Member{{Name: "d1", Silent: "blocked"}, {Name: "d2"}}, Groups: []string{"a"}, Spans: []Span{
		{ID: "1", Kind: Run, Node: "d1", Start: second(1), End: second(35)},
		{ID: "2", Kind: Run, Node: "d2", Start: second(1), End: second(100)},
		{ID: "3", Kind: Serving, Node: "d1", Group: "a", Start: second(5), End: second(35)},
		{ID: "4", Kind: Unconnected, Node: "d2", Other: "d1", Start: second(35), End: second(38), Ending: Closed},
		{ID: "5", Kind: Serving, Node: "d2", Group: "a", Start: second(40), End: second(46), Ending: Failed, Other: "d1", Heard: second(39)},
		{ID: "6", Kind: Serving, Node: "d2", Group: "a", Start: second(51), End: second(100), Other: "d1", Heard: second(50)},
	}}
	list := Periods(r)
	if !list[0].End.Equal(second(39)) || list[1].State != Nobody || !list[1].AtLeast {
		t.Errorf("the first tenure ends at %v, and is followed by %+v", list[0].End.Unix()-1e9, list[1])
	}
	for _, p := range list[1:] {
		if p.State == Served && p.Node == "d1" {
			t.Errorf("service without a record: %+v", p)
		}
	}
}

// d1 loses its power, returns with an empty disk, and is lost again before anybody has a copy of its new run.
func TestBriefReturnDoesNotHideAnOutage(t *testing.T) {
	r := Record{Now: second(100), Members: []Member{{Name: "d1", Silent: "down"}, {Name: "d2"}, {Name: "d3"}}, Groups: []string{"a"}, Spans: []Span{
		{ID: "1", Kind: Run, Node: "d1", Start: second(1), End: second(35)},
		{ID: "2", Kind: Run, Node: "d2", Start: second(1), End: second(100)},
		{ID: "3", Kind: Run, Node: "d3", Start: second(1), End: second(100)},
		{ID: "4", Kind: Serving, Node: "d1", Group: "a", Start: second(5), End: second(35)},
		{ID: "5", Kind: Unable, Node: "d2", Group: "a", Start: second(40), End: second(41), Ending: Closed, Other: "d1", Heard: second(39)},
		{ID: "6", Kind: Serving, Node: "d2", Group: "a", Start: second(41), End: second(100)},
		{ID: "7", Kind: Silence, Node: "d2", Other: "d1", Start: second(42), End: second(100), Heard: second(42)},
	}}
	if list := Outages(Periods(r)); len(list) != 1 || list[0].State != Nobody || !list[0].Start.Equal(second(39)) || !list[0].End.Equal(second(41)) {
		t.Errorf("want one outage from 39 to 41: %+v", list)
	}
}

func TestTakeoverInASplitLeavesTheLaterOneItsSay(t *testing.T) {
	for _, lastProof := range []int64{92, 103} {
		r := Record{Now: second(200), Members: []Member{{Name: "d1"}, {Name: "d2"}}, Groups: []string{"a"}, Spans: []Span{
			{ID: "1", Kind: Run, Node: "d1", Start: second(1), End: second(lastProof)},
			{ID: "2", Kind: Run, Node: "d1", Start: second(150), End: second(200), Heard: second(lastProof)},
			{ID: "3", Kind: Run, Node: "d2", Start: second(1), End: second(200)},
			{ID: "4", Kind: Serving, Node: "d1", Group: "a", Start: second(5), End: second(lastProof)},
			{ID: "5", Kind: Serving, Node: "d2", Group: "a", Start: second(40), End: second(46), Ending: Failed, Other: "d1", Heard: second(39)},
			{ID: "6", Kind: Serving, Node: "d2", Group: "a", Start: second(104), End: second(200), Other: "d1", Heard: second(100)},
		}}
		list := Outages(Periods(r))
		if last := list[len(list)-1]; !last.Start.Equal(second(100)) || !last.End.Equal(second(104)) {
			t.Errorf("with a last proof at %d: %+v", lastProof, last)
		}
	}
}

func TestGroupsShareAnOutage(t *testing.T) {
	gap := func(group string, from, to int64, cause string) Period {
		return Period{State: Nobody, Group: group, Start: second(from), End: second(to), Causes: []string{cause}, Next: &Span{Node: "d2"}}
	}
	elsewhere := gap("f", 1, 5, "x")
	elsewhere.Next = &Span{Node: "d3"}
	var got []string
	for _, o := range Outages([]Period{gap("b", 1, 5, "x"), gap("c", 1, 5, "y"), gap("d", 1, 9, "x"), elsewhere, gap("a", 2, 6, "x"), gap("e", 4, 6, "x")}) {
		got = append(got, fmt.Sprint(o.Groups, o.End.Sub(o.Start)))
	}
	if got, want := strings.Join(got, ", "), "[a b] 5s, [c] 4s, [d] 8s, [f] 4s, [e] 2s"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// BenchmarkPeriods has a full record: 1,250 failures of a program, with the marks of their events.
func BenchmarkPeriods(b *testing.B) {
	r := Record{Now: second(1e6), Members: []Member{{Name: "d1"}}}
	for i := range int64(1250) {
		r.Spans = append(r.Spans, Span{Kind: Serving, Node: "d1", Group: DefaultGroup, Start: second(10 * i), End: second(10*i + 5), Ending: Closed})
		for _, kind := range []Kind{Unable, ToldStart, ToldEnd} {
			r.Spans = append(r.Spans, Span{Kind: kind, Node: "d1", Group: DefaultGroup, Start: second(10*i + 5), End: second(10*i + 10), Ending: Closed})
		}
	}
	for b.Loop() {
		Periods(r)
	}
}
