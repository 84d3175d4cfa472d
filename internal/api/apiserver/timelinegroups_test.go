package apiserver

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestTimelineOfGroupsWithOneOwner(t *testing.T) {
	zero := time.Unix(1e9, 0)
	var events api.Events
	for text := range strings.SplitSeq("0 d1 started, 0 d2 started, 1 d1 serving a+b+gone, 10 d1 withdrawn a d2, 11 d2 serving a, 20 d1 withdrawn b+gone, 30 d1 serving a", ", ") {
		e, second, groups := api.Event{OneOwner: true, From: "lease ended"}, 0, ""
		_, _ = fmt.Sscan(text, &second, &e.Node, &e.Kind, &groups, &e.To)
		e.Time, e.Groups = zero.Add(time.Duration(second)*time.Second), strings.Split(groups, "+")
		events.Events = append(events.Events, e)
	}
	status := api.Status{Groups: []api.GroupSummary{
		{Name: "a", OneOwner: true}, {Name: "b", OneOwner: true}, {Name: "old", OneOwner: true, Owner: &api.Serving{Node: "d2", Seconds: 100}},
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
	list := []api.Period{{Group: "still"}}
	for range api.MaxPeriods {
		list = append(list, api.Period{End: time.Unix(1, 0)})
	}
	if list = newest(list); len(list) != api.MaxPeriods || list[0].Group != "still" {
		t.Errorf("%d periods, first %+v", len(list), list[0])
	}
}
