package director

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
)

func TestStretchEvents(t *testing.T) {
	var w stretchWatch
	for _, step := range []struct {
		second            time.Duration
		stretched, leased bool
		want              string
	}{
		{1, false, true, ""},
		{2, true, true, events.Stretched},
		{3, true, true, ""},
		{8, false, true, events.StretchEnded},
		{9, true, true, ""}, // too soon
		{15, false, true, ""},
		{50, true, true, ""},
		{62, true, true, events.Stretched},
		{63, false, false, ""},
	} {
		state := cluster.State{IsLeader: true}
		if step.stretched {
			state.Stretch.Length = time.Second
		}
		e, ok := w.look(state, step.leased, step.second*time.Second)
		if ok != (step.want != "") || ok && e.Kind != step.want {
			t.Errorf("second %d: event %q (%t), want %q", step.second, e.Kind, ok, step.want)
		}
	}
}

func TestPlannedRestartIsNoStretchEvent(t *testing.T) {
	state := cluster.State{IsLeader: true, Stretch: cluster.Stretch{Length: time.Second, Restart: true}}
	if e, ok := new(stretchWatch).look(state, true, time.Second); ok {
		t.Errorf("event: %s", e.Cause)
	}
}
