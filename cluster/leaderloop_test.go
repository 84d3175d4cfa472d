package cluster

import (
	"testing"
	"time"
)

func TestLeaderLoopSlowsDownOnlyWhenIdle(t *testing.T) {
	var p leaderPace
	for _, step := range []struct {
		at   time.Duration
		busy bool
		want time.Duration
	}{
		{0, true, leaderInterval},
		{idleAfter - 1, false, leaderInterval},
		{idleAfter, false, idleInterval},
		{time.Minute, true, leaderInterval},
		{time.Minute + time.Second, false, leaderInterval},
	} {
		if got := p.next(step.at, step.busy); got != step.want {
			t.Errorf("at %v: %v, want %v", step.at, got, step.want)
		}
	}
}
