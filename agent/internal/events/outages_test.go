package events

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
)

func TestGapsGetEventsOnce(t *testing.T) {
	for name, c := range map[string]struct {
		events string // second, node, kind, since, former
		silent bool   // d2
		want   string // by d1
	}{
		"a first start":         {"5 d1 serving", false, ""},
		"a lost owner":          {"5 d2 serving, 20 d1 serving 15 d2", true, "outage 15, outage-ended 20"},
		"a routine reboot":      {"5 d2 serving, 20 d1 serving 0 d2", true, ""},
		"a successor of 0.4.0":  {"5 d1 serving, 10 d1 withdrawn, 20 d2 serving", false, ""},
		"no successor":          {"5 d1 serving, 10 d1 withdrawn", false, "outage 10"},
		"a removed owner":       {"5 d1 serving, 10 d1 withdrawn, 90 d1 serving 0 d3", false, ""},
		"a group that returns":  {"5 d1 serving, 10 d1 deleted, 90 d1 serving", false, ""},
		"deleted in an outage":  {"5 d1 serving, 8 d1 outage, 10 d1 deleted, 90 d1 serving", false, ""},
		"a lone owner resumes":  {"5 d1 serving, 9 d1 outage, 10 d1 withdrawn, 20 d1 serving 10", true, "outage-ended 20"},
		"an absent successor":   {"5 d2 serving, 80 d2 withdrawn, 90 d1 serving 7 d2", false, "outage 70, outage-ended 90"},
		"the peer served since": {"5 d1 serving, 10 d1 withdrawn, 11 d2 serving, 90 d1 serving 4 d2", false, ""},
	} {
		log, peer := slog.New(slog.DiscardHandler), &mortalPeer{}
		logs := map[string]*Log{"d1": NewLog("d1", nil, log), "d2": NewLog("d2", nil, log)}
		for text := range strings.SplitSeq("1 d1 started, 1 d2 started, "+c.events, ", ") {
			var second, since int64
			e := api.Event{Groups: []string{"a"}, OneOwner: true, From: "lease ended"}
			_, _ = fmt.Sscan(text, &second, &e.Node, &e.Kind, &since, &e.Former)
			if e.Time = time.Unix(second, 0); since > 0 {
				e.Since = time.Unix(since, 0)
			}
			if e.Kind == "deleted" {
				e.Kind, e.From = Withdrawn, ""
			}
			logs[e.Node].Add(e)
		}
		collector := NewCollector(peer, logs["d1"])
		peer.events, collector.Groups = logs["d2"], func() []string { return []string{"a"} }
		collector.updateCopies(t.Context())
		peer.down.Store(c.silent)
		_, before := logs["d1"].Since(0)
		gaps := gapWatch{looked: time.Unix(1, 0)}
		for range 3 {
			collector.updateCopies(t.Context())
			gaps.record(collector, time.Unix(100, 0))
		}
		var got []string
		added, _ := logs["d1"].Since(before)
		for _, e := range added {
			got = append(got, fmt.Sprint(e.Kind, " ", e.Time.Unix()))
		}
		if got := strings.Join(got, ", "); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// The copy of a lost owner stops counting while its successor adds events, so their total may not change.
func TestLostOwnerGetsEventsAfterAnyHistory(t *testing.T) {
	for history := range 4 {
		log := slog.New(slog.DiscardHandler)
		own, peer := NewLog("d1", nil, log), &mortalPeer{events: NewLog("d2", nil, log)}
		collector, gaps := NewCollector(peer, own), gapWatch{looked: time.Unix(1, 0)}
		collector.Groups = func() []string { return []string{"a"} }
		look := func(second int64) {
			collector.updateCopies(t.Context())
			gaps.record(collector, time.Unix(second, 0))
		}
		serving := api.Event{Kind: Serving, Time: time.Unix(5, 0), Groups: []string{"a"}, OneOwner: true}
		peer.events.Add(serving)
		for range history {
			peer.events.Add(api.Event{Kind: Reloaded, Time: time.Unix(6, 0)})
		}
		look(10)

		peer.down.Store(true)
		serving.Time, serving.Former, serving.Since = time.Unix(20, 0), "d2", time.Unix(15, 0)
		own.Add(api.Event{Kind: Alone, Time: serving.Time})
		own.Add(serving)
		_, before := own.Since(0)
		look(21)
		if added, _ := own.Since(before); len(added) != 2 || added[0].Kind != api.EventOutage || added[1].Kind != api.EventOutageEnded {
			t.Errorf("after %d more events of the owner: %+v, want the start and the end of an outage", history, added)
		}
	}
}

// A replica may hand over before the lost owner counts as absent, and no event marks that moment.
func TestLostOwnerGetsEventsOnceItIsAbsent(t *testing.T) {
	log, now := slog.New(slog.DiscardHandler), time.Now()
	own, former := NewLog("d1", nil, log), NewLog("d3", nil, log)
	peer := &mortalPeer{events: NewLog("d2", nil, log), lost: &cluster.Member{ID: "3", Name: "d3", Reachable: true}}
	collector, gaps := NewCollector(peer, own), gapWatch{looked: now.Add(-time.Hour)}
	collector.Groups = func() []string { return []string{api.DefaultGroup} }
	collector.copies.Store("3", former)
	peer.events.Add(api.Event{Kind: Started, Time: now.Add(-2 * time.Minute)})
	former.Add(api.Event{Kind: Active, Time: now.Add(-time.Minute)})
	own.Add(api.Event{Kind: Active, Time: now.Add(-5 * time.Second), Former: "d2"})
	for _, want := range []int{0, 2} {
		collector.updateCopies(t.Context())
		gaps.record(collector, now)
		if added, _ := own.Since(1); len(added) != want {
			t.Errorf("reachable %t: %+v, want %d events", peer.lost.Reachable, added, want)
		}
		peer.lost.Reachable, peer.lost.AbsentSince = false, now.Add(-10*time.Second)
	}
}

func TestOutageEndsAfterAClockStep(t *testing.T) {
	start := time.Unix(100, 0)
	if e := (Outages{{Start: start, End: time.Unix(50, 0)}: {"a"}}).events("d1")[0]; !e.Time.After(start) {
		t.Errorf("the timeline would put this before the start: %+v", e)
	}
}
