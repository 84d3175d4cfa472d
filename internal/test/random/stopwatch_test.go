package random

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"
)

// stopwatch measures the time in which this machine was fast enough for the agents. All limits are in that time, because
// no cluster can keep a lease on a machine that stalls.
type stopwatch struct {
	mu      sync.Mutex
	last    time.Time
	resumes time.Time
	elapsed time.Duration
}

const (
	tickInterval = 50 * time.Millisecond
	stallLength  = 200 * time.Millisecond // most of the shortest lease
	afterStall   = 5 * time.Second        // for the election that may follow
)

func (s *stopwatch) tick(now time.Time, crowded bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch passed := now.Sub(s.last); {
	case s.last.IsZero():
	case crowded || passed > tickInterval+stallLength:
		s.resumes = now.Add(afterStall)
	case now.After(s.resumes):
		s.elapsed += passed
	}
	s.last = now
}

// crowded reports whether so many threads wait for a processor that an agent starves, though a timer may still be on time.
func crowded() bool {
	text, _ := os.ReadFile("/proc/loadavg") // without it, only stalls count
	var load float64
	_, _ = fmt.Sscan(string(text), &load)
	return load > float64(12*runtime.NumCPU())
}

func (s *stopwatch) read() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.elapsed
}

func (s *stopwatch) stopped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last.Before(s.resumes)
}

func TestStopwatchSkipsStalls(t *testing.T) {
	var s stopwatch
	now := time.Now()
	pass := func(ticks int, interval time.Duration) {
		for range ticks {
			s.tick(now, false)
			now = now.Add(interval)
		}
	}
	pass(20, tickInterval)
	pass(1, time.Minute)
	pass(1, tickInterval)
	if s.read() != time.Second || !s.stopped() {
		t.Errorf("after a second and a stall: %s, stopped: %t", s.read(), s.stopped())
	}
	pass(120, tickInterval)
	if s.read() != 2*time.Second || s.stopped() {
		t.Errorf("6 s later: %s, stopped: %t", s.read(), s.stopped())
	}
}
