package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A steadyCost has millions of instructions a second.
type steadyCost struct {
	all            float64 // both directors, with their kernels
	owner, standby float64 // their agents, or the processes of keepalived
	backup         float64 // the kernel's backup daemons
}

// ofOwner includes the timers of both directors, which cannot be told apart.
func (c steadyCost) ofOwner() float64 { return c.all - c.standby - c.backup }

// A siteReading has the processor times behind a steadyCost. In this guest, a nanosecond is an instruction.
type siteReading struct {
	at                          time.Time
	all, owner, standby, backup time.Duration
}

// average lets the site settle, and returns its cost over whole rounds of comparisons that last a minute or more.
func (s *site) average(settling time.Duration) steadyCost {
	const (
		longest = 30 * time.Minute
		// The standby's status tells afterwards when a round began. It is asked rarely, because that costs it work too.
		asking = 20 // readings
	)
	shortest := time.Minute
	switch {
	case s.keepalived != nil: // it has no rounds
		shortest = asking * time.Second / 2
	case s.load.group != "" && s.loaded: // no status shows the rounds of a group, so the time must hold several
		shortest = 4 * time.Minute
	}
	s.keepUp(settling)

	backup := kernelThreads(s.b, "ipvs-b:")
	readings := []siteReading{s.read(backup)}
	first := s.lastBeforeRound(readings)
	for time.Since(readings[0].at) < longest {
		for range asking {
			s.keepUp(time.Second)
			readings = append(readings, s.read(backup))
		}

		last := s.lastBeforeRound(readings)
		if first < 0 {
			first = last
		} else if last > first && readings[last].at.Sub(readings[first].at) >= shortest {
			cost := costBetween(readings[first], readings[last])
			s.b.Logf("over %v: %.1f (all, the owner's agent, the standby's, the backup daemon)", readings[last].at.Sub(readings[first].at).Round(time.Second), cost)
			return cost
		}
	}

	s.logs()
	s.b.Fatalf("%s has completed no two comparisons in %v", s.standby.name, longest)
	return steadyCost{}
}

// typicalSecond returns the owner's median cost of some seconds. That leaves out comparisons and samples of the clients,
// which fall into few of them.
func (s *site) typicalSecond() float64 {
	const seconds = 9
	backup := kernelThreads(s.b, "ipvs-b:")

	var costs []float64
	for last := s.read(backup); len(costs) < seconds; {
		s.keepUp(time.Second)
		now := s.read(backup)
		costs = append(costs, costBetween(last, now).ofOwner())
		last = now
	}

	s.b.Logf("the owner's seconds: %.1f", costs)
	return median(costs)
}

// lastBeforeRound returns the index of the last reading before the latest complete comparison, or -1. Without known
// rounds, any reading will do.
func (s *site) lastBeforeRound(readings []siteReading) int {
	if s.keepalived != nil || s.load.group != "" {
		return len(readings) - 1
	}

	const margin = time.Second // the age in the status is not exact
	asked := time.Now()
	status, err := s.standby.sees(s.standby)
	must(s.b, err)
	c := status.Connections
	if c == nil || c.KnownMS == 0 {
		return -1
	}

	began := asked.Add(-time.Duration(c.KnownMS)*time.Millisecond - margin)
	later, _ := slices.BinarySearchFunc(readings, began, func(r siteReading, t time.Time) int { return r.at.Compare(t) })
	return later - 1
}

func costBetween(from, to siteReading) steadyCost {
	span := to.at.Sub(from.at)
	rate := func(used time.Duration) float64 { return float64(used) / 1e6 / span.Seconds() }
	return steadyCost{rate(to.all - from.all), rate(to.owner - from.owner), rate(to.standby - from.standby), rate(to.backup - from.backup)}
}

// read counts all that the guest does, so that timers and the kernel's workers are included, and subtracts the benchmark's
// own work. The owner's kernel forwards a frame in the player's system call, so only the player's share of that is its own.
func (s *site) read(backup func() time.Duration) siteReading {
	var self unix.Timespec
	must(s.b, unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &self))
	own := time.Duration(self.Nano()) - s.player.spent + time.Duration(s.player.frames)*s.shares[s.load.short]

	return siteReading{time.Now(), busyTime(s.b) - own, s.active.processorTime(), s.standby.processorTime(), backup()}
}

// busyTime returns for how long the guest's only processor has not slept. Unlike tasksTime, that includes
// the interrupts of an idle processor.
func busyTime(b *testing.B) time.Duration {
	timers := fileText(b, "/proc/timer_list")
	if !strings.Contains(timers, ".idle_sleeptime") { // Linux 7.2, whose /proc/uptime counts some idle time twice
		return tasksTime(b)
	}

	field := func(name string) (value time.Duration) {
		_, rest, _ := strings.Cut(timers, name)
		_, err := fmt.Sscan(strings.TrimLeft(rest, " :"), &value)
		must(b, err)
		return value
	}
	return field("now at") - field(".idle_sleeptime") - field(".iowait_sleeptime")
}

// kernelThreads returns a clock of the processor time of the threads whose names have one of these beginnings.
func kernelThreads(b *testing.B, names ...string) func() time.Duration {
	files, err := filepath.Glob("/proc/[0-9]*/comm")
	must(b, err)
	files = slices.DeleteFunc(files, func(file string) bool {
		name, _ := os.ReadFile(file) // the process may have ended
		return !slices.ContainsFunc(names, func(n string) bool { return strings.HasPrefix(string(name), n) })
	})
	if len(files) < len(names) {
		b.Fatalf("of the threads %q, there are only %q", names, files)
	}
	return func() (sum time.Duration) {
		for _, file := range files {
			var used time.Duration
			_, err := fmt.Sscan(fileText(b, filepath.Dir(file)+"/schedstat"), &used)
			must(b, err)
			sum += used
		}
		return sum
	}
}
