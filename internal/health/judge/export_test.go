package judge

import (
	"maps"
	"slices"
	"time"
)

// Redecide makes all verdicts again.
func (j *Judge) Redecide(now time.Time) { j.decide(slices.Collect(maps.Values(j.services)), now) }

// Stale returns the number of targets that j has no use for and that are still in memory.
func (j *Judge) Stale() (n int) {
	for _, c := range j.checks {
		for t := range c.failing {
			if j.targets[t.id] != t {
				n++
			}
		}
	}
	return n
}

// Size returns the number of objects that j has in memory.
func (j *Judge) Size() int {
	return len(j.checks) + len(j.targets) + len(j.services) + len(j.due) + len(j.probed) + len(j.fallen)
}
