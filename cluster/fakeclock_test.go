package cluster

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// onFakeClock runs a parallel test in a bubble of testing/synctest. Its clock advances only while all goroutines wait, so
// neither work nor a busy machine takes time. A wait for a mutex, a socket or a timer of the kernel stops that clock.
func onFakeClock(t *testing.T, test func(*testing.T)) {
	t.Helper()
	testenv.Need(t, testenv.Slow)
	t.Parallel()
	bubble(t, test)
}

// bubble is onFakeClock for a part of a test.
func bubble(t *testing.T, test func(*testing.T)) {
	t.Helper()
	defer func() {
		// Raft may leave goroutines behind. TestMain knows which, and fails for all others.
		if p := recover(); p != nil && !strings.Contains(fmt.Sprint(p), "main bubble goroutine has exited") {
			panic(p)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(patience) }) // the clock stops with the test, and some goroutines end by a timeout
		test(t)
	})
}

// fakeBoot is an hour before the time at which each bubble begins.
var fakeBoot = time.Date(1999, 12, 31, 23, 0, 0, 0, time.UTC)

// sinceBoot stands for boottime.Now.
func sinceBoot() time.Duration { return time.Since(fakeBoot) }

func isClockFake() bool { return time.Now().Year() == 2000 }

// A fakeAlarm is a quiet.Alarm on the fake clock.
type fakeAlarm struct {
	timer   *time.Timer
	stopped chan struct{}
	once    sync.Once
}

func newFakeAlarm() (quiet.Alarm, error) {
	return &fakeAlarm{timer: time.NewTimer(0), stopped: make(chan struct{})}, nil
}

func (a *fakeAlarm) Wait() bool {
	select {
	case <-a.timer.C:
		return true
	case <-a.stopped:
		return false
	}
}

// Reset lets some time pass in any case, as a real alarm does. A loop may wait for the clock to pass a deadline.
func (a *fakeAlarm) Reset(d time.Duration) { a.timer.Reset(max(d, 20*time.Microsecond)) }

func (a *fakeAlarm) Stop() { a.once.Do(func() { close(a.stopped) }) }
