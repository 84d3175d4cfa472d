package cluster

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// TestNoMoveToADirectorThatDidNoBetter: the followers look fit, but had the leader's fault when they were active.
func TestNoMoveToADirectorThatDidNoBetter(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c, w, nodes := examined(t, nil)
		leader, broken := nodes[0], Fitness{Class: 8}
		set := func(r *running, f Fitness) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.fitness[r.cfg.Node] = f
		}
		for _, r := range nodes[1:] {
			set(r, Fitness{Failed: &lease.Failure{Fitness: broken, Count: 1, Recent: true}})
		}
		learned(t, leader, nodes[1:]...)
		eventually(t, "the leader knows of both failures", func() bool {
			heirs, spared := leader.leadership.fitter(broken)
			return len(heirs) == 0 && len(spared) == 2
		})
		for name, own := range map[string]Fitness{"a new fault": {Class: 8, Fresh: true}, "a worse fault": {Class: 16}} {
			eventually(t, name+" finds a successor", func() bool { heirs, _ := leader.leadership.fitter(own); return len(heirs) > 0 })
		}
		set(leader, Fitness{Class: broken.Class, Failed: &lease.Failure{Fitness: broken}})
		eventually(t, "the leader says why it stays", func() bool { return len(leader.State().Spared) == 2 })
		set(nodes[1], Fitness{Preference: 100, Failed: &lease.Failure{Fitness: broken, Count: 1, Recent: true}})
		set(nodes[2], Fitness{Failed: &lease.Failure{Fitness: broken, Count: 1}}) // its pause is over
		eventually(t, "the director whose pause is over has the lease", func() bool {
			all := w.holders()
			return all[len(all)-1] == nodes[2].cfg.Node
		})
	})
}
