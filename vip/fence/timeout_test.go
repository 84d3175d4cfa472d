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
				slowest := transaction
				if d >= spareTick*tick {
					slowest = tick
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
					if lasts > d || lasts < d-2*tick {
						t.Fatalf("HZ=%d, %v after a tick: a permit of %v lasts %v", hz, since, d, lasts)
					}
				}
			}
		}
	}
}
