package history

import (
	"os"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/spans"
)

const (
	// minStep is the smallest step of the wall clock that the record follows.
	minStep = 100 * time.Millisecond
	// bootSteps is for how long after a boot a step is taken to correct the hardware clock, and so only this boot's times.
	bootSteps = 10 * time.Minute
)

// A Clock is the clocks of a host.
type Clock struct {
	// Boot names this boot; it is empty if that is not known.
	Boot string
	Wall func() time.Time
	// Uptime runs at the rate of Wall, but is never set.
	Uptime func() time.Duration
}

func hostClock() *Clock {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	// A container may have an uptime of its own.
	offsets, _ := os.ReadFile("/proc/self/timens_offsets")
	clock := &Clock{Wall: time.Now, Uptime: boottime.Slewed}
	if len(id) > 0 {
		clock.Boot = strings.Join(strings.Fields(string(id)+string(offsets)), " ")
	}
	return clock
}

// A frame ties the times of the record to the boot clock. When the wall clock is set, they move with it, so that lengths
// and order stay true.
type frame struct {
	Clock
	// booted is the time of the boot by the wall clock; zero before the first reading.
	booted time.Time
	// After a reboot, downtime is the time from the previous run to this one. While a wrong clock makes it negative,
	// the earlier times are moved back by as much.
	rebooted bool
	downtime time.Duration
}

func stamp(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

func shifted(t time.Time, by time.Duration) time.Time {
	if t.IsZero() {
		return t
	}
	return stamp(t.Add(by))
}

// at converts a time with a monotonic reading.
func (b *book) at(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return spans.Earlier(b.present, stamp(b.Wall().Add(-time.Since(t))))
}

func (b *book) followClock() {
	uptime := b.Uptime()
	b.present = stamp(b.Wall())
	booted := b.present.Add(-uptime)
	switch step := booted.Sub(b.booted).Round(time.Millisecond); {
	case b.Uptime()-uptime > minStep/4:
		// The process was held up between the readings.
	case b.booted.IsZero():
		b.booted = booted
	case step.Abs() < minStep:
	case b.rebooted && uptime < bootSteps:
		b.shift(min(0, b.downtime+step)-min(0, b.downtime), step)
		b.booted, b.downtime = booted, b.downtime+step
	default:
		b.shift(step, step)
		b.booted = booted
	}
}

// shift moves the times of earlier runs, and those of this one.
func (b *book) shift(earlier, own time.Duration) {
	by := map[bool]time.Duration{true: earlier, false: own}
	for _, e := range b.entries {
		// A Run has the last sign of life of the one before it.
		oldHeard := e.oldStart || e.Kind == spans.Run && e.Node == b.node
		e.Start, e.Heard = shifted(e.Start, by[e.oldStart]), shifted(e.Heard, by[oldHeard])
		e.End = spans.Later(e.Start, shifted(e.End, by[e.oldEnd]))
		b.edition++
		e.edition = b.edition
	}
	b.alive, b.horizon, b.news = shifted(b.alive, earlier), shifted(b.horizon, earlier), true
}
