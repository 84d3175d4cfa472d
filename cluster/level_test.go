package cluster

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

// TestDeadMemberIsRemembered checks that a node remembers the level and the hardware addresses of a
// member that is down, even after a restart.
func TestDeadMemberIsRemembered(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, nodes := three(t, func(c *Config) {
			c.Level = len(c.Node) // of d1: 2
			macs := "02:00:00:00:00:" + c.Node
			c.MACs = func() string { return macs }
		})
		knows := func(r *running, name string) func() bool {
			return func() bool {
				return slices.ContainsFunc(r.State().Members, func(m Member) bool {
					return m.Name == name && m.Level == 2 && (m.Local || m.MACs == "02:00:00:00:00:"+name)
				})
			}
		}
		stays, restarts, gone := nodes[0], nodes[1], nodes[2]
		for _, r := range nodes {
			for _, name := range []string{"d1", "d2", "d3"} {
				eventually(t, "the level and addresses of "+name, knows(r, name), r)
			}
		}
		eventually(t, "those of the dead member on disk", func() bool { // kill does not wait for that
			data, err := os.ReadFile(filepath.Join(restarts.cfg.DataDir, "members.json"))
			return err == nil && bytes.Contains(data, []byte("02:00:00:00:00:d3"))
		}, restarts)
		gone.kill()
		restarts.kill()
		for _, r := range []*running{stays, b.run(restarts.cfg)} {
			eventually(t, "those of the dead member", knows(r, "d3"), r)
		}
	})
}

// TestOldReleaseMayNotJoin checks that a node below the level of the log waits, and joins once it
// is upgraded.
func TestOldReleaseMayNotJoin(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		var lowest atomic.Int64
		b, nodes := three(t, func(c *Config) {
			c.Level = 1
			c.MinLevel = func() int { return int(lowest.Load()) }
		})
		lowest.Store(1)
		cfg := b.config(4, 0)
		cfg.Join = b.join[:1]
		old := b.run(cfg)
		eventually(t, "the reason for waiting", func() bool { return strings.Contains(old.State().Waiting, "upgrade it") }, old)
		old.kill()
		cfg.Level = 1
		formed(t, append(slices.Clone(nodes), b.run(cfg))...)
	})
}
