package events

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// TestFollowEvents checks that a waiting reader gets every event once, in order, and that a reader that falls
// behind gets the events that are still remembered.
func TestFollowEvents(t *testing.T) {
	e := &Log{node: "d1", log: slog.New(slog.DiscardHandler)}
	const count = maxEvents / 2
	done := make(chan struct{})
	go func() {
		defer close(done)
		next := 0
		for position := 0; next < count; {
			added := e.added.Next()
			list, newest := e.since(position)
			for _, event := range list {
				if event.Kind != strconv.Itoa(next) {
					t.Errorf("event %s, want %d", event.Kind, next)
				}
				next++
			}
			if position = newest; next < count {
				<-added
			}
		}
	}()
	for i := range count {
		e.Add(api.Event{Kind: strconv.Itoa(i), Cause: "x"})
	}
	<-done
	_, position := e.since(0)
	for range 3 * maxEvents {
		e.Add(api.Event{Kind: "more", Cause: "x"})
	}
	if list, newest := e.since(position); len(list) != maxEvents || newest != position+3*maxEvents {
		t.Errorf("%d events up to position %d, want %d up to %d", len(list), newest, maxEvents, position+3*maxEvents)
	}
	if list, _ := e.since(position + 3*maxEvents); len(list) > 0 {
		t.Errorf("%d events after the newest", len(list))
	}
}

func TestEventsAreBounded(t *testing.T) {
	e := Log{node: "d1", log: slog.New(slog.DiscardHandler)}
	for range maxEvents + 10 {
		e.Add(api.Event{Kind: "x", Cause: strings.Repeat("ä", maxCause)})
	}
	e.Add(api.Event{Kind: "last"})
	got := e.last(0, 3)
	if len(e.list) > maxEvents || e.size > maxEventBytes || len(got) != 3 || got[2].Kind != "last" || got[2].Node != "d1" || len(got[0].Cause) > maxCause {
		t.Errorf("%d events, the newest %d: %+v", len(e.list), len(got), got[2])
	}
}

func TestOutageIsLoggedAsAWarning(t *testing.T) {
	var out strings.Builder
	e := &Log{node: "d1", log: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	e.Add(api.Event{Kind: api.EventOutage})
	e.Add(api.Event{Kind: api.EventOutageEnded})
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "event=outage ") {
		t.Errorf("the warnings are %q, want only the start of the outage", got)
	}
}

func TestChangesOfTheTablePushOutNoOtherEvents(t *testing.T) {
	e := &Log{node: "d1", log: slog.New(slog.DiscardHandler)}
	e.Add(api.Event{Kind: ServersDown})
	for range 2 * maxEvents {
		e.Add(api.Event{Kind: TableChanged})
	}
	list, positions, newest := e.After(0)
	if len(list) != maxEvents || list[0].Kind != ServersDown || positions[1] != newest-maxEvents+2 || e.Expired() != 0 {
		t.Errorf("%d events, the first %s, the second at %d", len(list), list[0].Kind, positions[1])
	}

	restored := &Log{}
	restored.restore(append(list, list[1:]...))
	if list, _ := restored.Since(0); list[0].Kind != ServersDown {
		t.Errorf("after a restart, the first event is %s", list[0].Kind)
	}
}
