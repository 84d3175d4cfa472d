package configs

import (
	"slices"
	"time"

	"go.yaml.in/yaml/v4"
)

// plannedWait is the longest wait for the former owner in a planned move, unless hooks.wait_for_standby is written.
const plannedWait = 10 * time.Second

// standbyWait reads hooks.wait_for_standby.
func (h *Hooks) standbyWait() reader {
	read := orOff(duration(&h.WaitForStandby, 0, 10*time.Minute), "30s")
	return func(f *file, path string, n *yaml.Node) {
		read(f, path, n)
		h.NoWait = h.WaitForStandby == 0
	}
}

// PlannedWait returns how long the hook active of a group waits at most for the former owner's hook standby, after a
// planned move. After a failover, only Hooks.WaitForStandby counts.
func (c *Config) PlannedWait(group string) time.Duration {
	return c.waitFor(func(t Tracked) bool { return t.Groups.IsZero() || t.Groups.Has(group) })
}

// LongestWait returns the longest PlannedWait of any group.
func (c *Config) LongestWait() time.Duration {
	return c.waitFor(func(Tracked) bool { return true })
}

func (c *Config) waitFor(counts func(Tracked) bool) time.Duration {
	written := c.Hooks.WaitForStandby > 0 || c.Hooks.NoWait
	if written || !slices.ContainsFunc(c.Track, func(t Tracked) bool { return t.OwnerOnly && counts(t) }) {
		return c.Hooks.WaitForStandby
	}
	return plannedWait
}
