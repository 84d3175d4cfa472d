package boottime

import (
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestNowIsTheUptime(t *testing.T) {
	before := Now()
	text, err := os.ReadFile("/proc/uptime")
	if err != nil {
		t.Fatal(err)
	}
	after := Now()
	seconds, err := strconv.ParseFloat(strings.Fields(string(text))[0], 64)
	if err != nil {
		t.Fatal(err)
	}
	uptime := time.Duration(seconds * float64(time.Second)) // from /proc/uptime, which uses CLOCK_BOOTTIME
	if corrected := before/10 + time.Second; uptime < before-corrected || uptime > after+corrected {
		t.Errorf("uptime %v, want about %v", uptime, before)
	}
	if after < before {
		t.Errorf("time went from %v back to %v", before, after)
	}
}

func TestTheRuntimeReadsTheMonotonicClock(t *testing.T) {
	if before, got, after := read(unix.CLOCK_MONOTONIC), monotonic(), read(unix.CLOCK_MONOTONIC); got < before || got > after {
		t.Errorf("%d is not between %d and %d", got, before, after)
	}
}

func TestTick(t *testing.T) {
	if tick := Tick(); tick < time.Millisecond-time.Microsecond || tick > 10*time.Millisecond {
		t.Errorf("a tick of %v", tick)
	}
	if since := SinceTick(); since < 0 {
		t.Errorf("the last tick is in the future: %v", since)
	}
}

// TestCarriedReadingsFollowTheKernel: under the largest slews, with pauses in the middle of a reading, and across suspends.
func TestCarriedReadingsFollowTheKernel(t *testing.T) {
	const reads, tolerance = 100_000, int64(35 * time.Microsecond)
	for _, tenths := range []int64{9, 10, 11} {
		var raw, slept, calls, last int64
		random := rand.New(rand.NewPCG(1, 1))
		mono := func() int64 { return raw * tenths / 10 }
		c := clocks{monotonic: mono, read: func(clock int32) int64 {
			calls++
			if clock == unix.CLOCK_BOOTTIME {
				return mono() + slept
			}
			at := raw
			if raw += 1000; random.IntN(10) == 0 {
				raw += random.Int64N(100_000)
			}
			return at
		}}
		for i := range reads {
			if raw += random.Int64N(10_000); i%1000 == 0 {
				raw, slept = raw+int64(time.Millisecond), slept+int64(time.Hour)
			}
			before := raw + slept
			now := int64(c.now())
			if now < max(last, before-tolerance) || now > raw+slept+tolerance {
				t.Fatalf("rate %d/10: %d after %d, want %d to %d", tenths, now, last, before, raw+slept)
			}
			last, before = now, mono()+slept
			if _, slewed := c.both(); slewed < before-tolerance || slewed > mono()+slept {
				t.Fatalf("rate %d/10: the slewed clock shows %d, want %d to %d", tenths, slewed, before, mono()+slept)
			}
		}
		if calls > reads/10 {
			t.Errorf("rate %d/10: %d system calls for %d readings", tenths, calls, reads)
		}
	}
}

func BenchmarkNow(b *testing.B) {
	for b.Loop() {
		Now()
	}
}
