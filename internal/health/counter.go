package health

import (
	"slices"
	"time"
)

const (
	// flapWindow is how long a fall counts. A fall is a change from passing to failing.
	flapWindow = 10 * time.Minute
	// maxDamping limits how long a flapping target has to pass before it counts as passing again.
	maxDamping = time.Minute
	// maxFalls is the number of falls that a counter remembers.
	maxFalls = 10
)

// thresholds are the numbers of consecutive outcomes that change the state of a target.
type thresholds struct {
	rise, fall int
	interval   time.Duration // between two outcomes
}

// counter decides from probe outcomes whether a target passes. One success is enough for
// the first decision. One failure is not, because the target may have been serving since before this
// process started. The zero counter has no outcome yet.
type counter struct {
	decided bool
	passing bool
	run     int             // consecutive outcomes that contradict passing; before a decision, failures
	falls   []time.Duration // times of the last few changes from passing to failing
}

// next counts an outcome and reports whether passing has changed.
func (c *counter) next(ok bool, t thresholds, now time.Duration) bool {
	if !c.decided {
		if c.run++; !ok && c.run < t.fall {
			return false
		}
		c.decided, c.passing, c.run = true, ok, 0
		return true
	}
	if ok == c.passing {
		c.run = 0
		return false
	}
	c.run++
	need := t.fall
	if ok {
		need = c.successes(t, now)
	}
	if c.run < need {
		return false
	}
	c.passing, c.run = ok, 0
	if !ok {
		if len(c.falls) == maxFalls {
			c.falls = slices.Delete(c.falls, 0, 1)
		}
		c.falls = append(c.falls, now)
	}
	return true
}

// successes returns the number of consecutive successes that end a failure. Each fall within the last
// 10 minutes, except the first, doubles it.
func (c *counter) successes(t thresholds, now time.Duration) int {
	c.falls = slices.DeleteFunc(c.falls, func(fall time.Duration) bool { return now-fall > flapWindow })
	damped := t.rise << max(len(c.falls)-1, 0)
	return max(t.rise, min(damped, int(maxDamping/t.interval)))
}

// flapping reports whether the target needs more successes than its check's Rise.
func (c *counter) flapping(t thresholds, now time.Duration) bool {
	return c.decided && !c.passing && c.successes(t, now) > t.rise
}

// suspicious reports whether the counter has failures, but too few for a decision.
func (c *counter) suspicious() bool { return (c.passing || !c.decided) && c.run > 0 }
