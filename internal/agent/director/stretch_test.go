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
		second, length time.Duration // the length is in milliseconds
		leased         bool
		want           string
	}{
		{1, 0, true, ""},
		{2, 600, true, events.Stretched},
		{3, 600, true, ""},
		{4, 900, true, events.Stretched},
		{7, 700, true, ""},
		{8, 0, true, events.StretchEnded},
		{9, 900, true, ""}, // too soon
		{10, 2500, true, events.Stretched},
		{15, 0, true, events.StretchEnded},
		{50, 600, true, ""},
		{70, 600, true, events.Stretched},
		{71, 0, false, ""},
	} {
		state := cluster.State{IsLeader: true, Stretch: cluster.Stretch{Length: step.length * time.Millisecond}}
		e, ok := w.look(state, step.leased, step.second*time.Second)
		if ok != (step.want != "") || ok && e.Kind != step.want {
			t.Errorf("second %d: event %q (%t), want %q", step.second, e.Kind, ok, step.want)
		}
	}
}
