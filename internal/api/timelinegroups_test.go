package api

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestTimelineOfGroupsWithOneOwner(t *testing.T) {
	zero := time.Unix(1e9, 0)
	var events Events
	for text := range strings.SplitSeq("0 d1 started, 0 d2 started, 1 d1 serving a+b+gone, 10 d1 withdrawn a d2, 11 d2 serving a, 20 d1 withdrawn b+gone, 30 d1 serving a", ", ") {
		e, second, groups := Event{OneOwner: true, From: "lease ended"}, 0, ""
		_, _ = fmt.Sscan(text, &second, &e.Node, &e.Kind, &groups, &e.To)
		e.Time, e.Groups = zero.Add(time.Duration(second)*time.Second), strings.Split(groups, "+")
		events.Events = append(events.Events, e)
	}
	status := Status{Groups: []GroupSummary{
		{Name: "a", OneOwner: true}, {Name: "b", OneOwner: true}, {Name: "old", OneOwner: true, Owner: &Serving{Node: "d2", Seconds: 100}},
	}}
	timeline := timelineOfEvents(events, status, zero.Add(100*time.Second))
	var got []string
	for _, p := range timeline.Groups {
		got = append(got, fmt.Sprint(p.Group, ":", p.State, ":", p.Node, " ", p.Start.Sub(zero), " ", p.OneOwner && !p.End.IsZero()))
	}
	want := "old:serving:d2 0s false, a:serving:d1 1s true, b:serving:d1 1s true, gone:serving:d1 1s true, a:moving: 10s true, a:serving:d2 11s false, b:nobody: 20s false, a:serving:d1 30s false"
	if text := strings.Join(got, ", "); text != want || len(timeline.Periods) > 0 {
		t.Errorf("got  %s\nwant %s\nand %v", text, want, timeline.Periods)
	}
}

func TestGroupThatNeverMovesKeepsItsPeriod(t *testing.T) {
	list := []Period{{Group: "still"}}
	for range MaxPeriods {
		list = append(list, Period{End: time.Unix(1, 0)})
	}
	if list = newest(list); len(list) != MaxPeriods || list[0].Group != "still" {
		t.Errorf("%d periods, first %+v", len(list), list[0])
	}
}
