package cluster

import (
	"testing"
	"time"
)

func TestTCPWaitsOnlyForANodeThatIsLate(t *testing.T) {
	const ms, least, most = time.Millisecond, 50 * time.Millisecond, time.Second
	l, now := lateness{}, time.Minute
	for _, step := range []struct {
		what              string
		after, took, want time.Duration // took 0: no answer
	}{
		{"never heard", 0, 0, least},
		{"in time", 100 * ms, 40 * ms, least},
		{"late", 100 * ms, 100 * ms, 400 * ms},
		{"a quick answer among late ones", 100 * ms, ms, 400 * ms},
		{"very late", 100 * ms, 2 * time.Second, most},
		{"its datagrams are dropped now", lateMemory, 0, least},
		{"late again", 0, 60 * ms, 240 * ms},
		{"quick for long", lateMemory, ms, least},
	} {
		if now += step.after; step.took != 0 {
			l.note("a", now-step.took, now)
		}
		if got, other := l.patience("a", now, least, most), l.patience("b", now, least, most); got != step.want || other != least {
			t.Errorf("%s: %v, want %v; for another node %v", step.what, got, step.want, other)
		}
	}
	if l.note("b", now+lateMemory, now+lateMemory); len(l) != 1 {
		t.Errorf("a node that has left is remembered: %v", l)
	}
}
