package boottime

import (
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
