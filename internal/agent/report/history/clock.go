package history

import (
	"os"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

const (
	// minStep is the smallest step of the wall clock that the record follows.
	minStep = 100 * time.Millisecond
	// bootSteps is for how long after a boot a step is taken to correct the hardware clock, and so only this boot's times.
	bootSteps = time.Hour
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
	// offsets says for each member's id by how much its clock was behind at its last answer.
	offsets map[string]time.Duration
}

// A conversion turns a member's times into those of this node. A reboot of either may have changed their offset, so
// the times before the seam have the earlier one.
type conversion struct {
	offset, earlier time.Duration
	seam            time.Time
	// ownSeam is the seam of this node's reboot alone.
	ownSeam time.Time
}

func (c conversion) of(t time.Time) time.Time {
	if t.Before(c.seam) {
		return shifted(t, c.earlier)
	}
	return shifted(t, c.offset)
}

// seam returns the start of this run if it follows a reboot, and otherwise zero.
func (b *book) seam() time.Time {
	if !b.rebooted || b.alive.IsZero() {
		return time.Time{}
	}
	return b.alive.Add(max(b.downtime, 0) + time.Second)
}

// conversion returns that for the answer of a member. first means that it is the first between these two runs.
func (b *book) conversion(id string, a Answer, asked time.Time, first bool) conversion {
	before, known := b.offsets[id]
	// The member has read its clock between the question and the answer. Clocks that agree thus keep an offset of 0.
	c := conversion{offset: min(max(before, b.at(asked).Sub(a.Now)-time.Millisecond), b.present.Sub(a.Now)+time.Millisecond)}
	if first && known {
		if b.remembers(a.Run) {
			a.Seam, a.Moved = time.Time{}, 0
		}
		c.earlier, c.ownSeam = before-a.Moved, shifted(b.seam(), -c.offset)
		c.seam = spans.Later(a.Seam, c.ownSeam)
	}
	b.offsets[id], b.news = c.offset, b.news || (c.offset-before).Abs() > askTimeout
	return c
}

// remembers reports whether an earlier run of this node has met that run, so that the offset includes its reboot.
func (b *book) remembers(run string) bool {
	for id, e := range b.entries {
		if e.oldStart && strings.HasPrefix(id, run) {
			return true
		}
	}
	return false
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
	for id := range b.offsets {
		b.offsets[id] += earlier
	}
	oldHorizon := b.horizon.Before(b.alive)
	b.alive, b.horizon, b.news = shifted(b.alive, earlier), shifted(b.horizon, by[oldHorizon]), true
}
