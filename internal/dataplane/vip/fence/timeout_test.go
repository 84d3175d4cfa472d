package fence

import (
	"testing"
	"time"
)

// TestTimeout compares the timeout with the kernel's rule: an element ends when as many whole ticks
// have begun as fit into its timeout.
func TestTimeout(t *testing.T) {
	for _, hz := range []time.Duration{100, 250, 300, 1000} {
		tick := time.Second / hz
		for since := time.Duration(0); since < 3*tick; since += tick / 16 {
			for d := 2 * tick; d < 2*spareTick*tick; d += 777 * time.Microsecond {
				got := timeout(d, tick, since)
				slowest, early := transaction, 2*tick
				if d >= spareTick*tick {
					slowest, early = tick, 2*tick+min(since, 2*tick)
				}
				for _, takes := range []time.Duration{0, slowest - 1} {
					began := -since // the tick from which the kernel counts
					for began+tick <= takes && since < tick {
						began += tick
					}
					if got < tick || got%time.Millisecond != 0 {
						t.Fatalf("HZ=%d: %v for a permit of %v", hz, got, d)
					}
					lasts := began + got/tick*tick
					if lasts > d || lasts < d-early {
						t.Fatalf("HZ=%d, %v after a tick: a permit of %v lasts %v", hz, since, d, lasts)
					}
					if promised := holds(d, tick); d >= spareTick*tick && since < tick && lasts < promised {
						t.Fatalf("HZ=%d, %v after a tick: a permit of %v lasts %v, not %v", hz, since, d, lasts, promised)
					}
				}
			}
		}
	}
}

// TestTimeoutWithALaggingClock checks that a long permit ends in time, whatever the phase between the ticks and the
// coarse clock.
func TestTimeoutWithALaggingClock(t *testing.T) {
	const tick = 4 * time.Millisecond
	for lag := time.Duration(0); lag < tick; lag += tick / 8 {
		for since := time.Duration(0); since < tick; since += tick / 16 {
			for d := spareTick * tick; d < 2*spareTick*tick; d += 777 * time.Microsecond {
				for _, takes := range []time.Duration{0, transaction, tick - 1} {
					began := (since + takes).Truncate(tick) - since
					if lasts := began + timeout(d, tick, since+lag).Truncate(tick); lasts > d {
						t.Fatalf("%v after a tick, with a lag of %v: a permit of %v lasts %v", since, lag, d, lasts)
					}
				}
			}
		}
	}
}
