package cluster

import (
	"slices"
	"testing"
	"time"
)

// feel changes the fitness of n, and lets d pass.
func (c *clinic) feel(n *running, f Fitness, d time.Duration) {
	c.mu.Lock()
	c.fitness[n.cfg.Node] = f
	c.mu.Unlock()
	n.GroupsChanged()
	time.Sleep(d)
}

// TestADeadLeaderHandsOverAtOnce: the only steady director is drained, and must not be elected on the way.
func TestADeadLeaderHandsOverAtOnce(t *testing.T) {
	t.Parallel()
	dead, drained := Fitness{Class: 16, Dead: true, Settle: time.Second}, Fitness{Class: 2}
	for name, c := range map[string]struct{ heir, other Fitness }{
		"repaired":              {Fitness{}, drained},
		"held back":             {Fitness{Class: 16, Passing: &Fitness{}}, drained},
		"held back and drained": {Fitness{Class: 18, Passing: &drained}, dead},
	} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				clinic, w, nodes := examined(t, nil)
				clinic.feel(nodes[2], c.other, 0)
				clinic.feel(nodes[1], dead, 5*time.Second)
				clinic.feel(nodes[1], c.heir, 10*time.Millisecond)
				want := []string{nodes[0].cfg.Node, nodes[1].cfg.Node}
				term := nodes[0].State().Term
				for _, d := range []time.Duration{100 * time.Millisecond, time.Second} {
					if clinic.feel(nodes[0], dead, d); !slices.Equal(w.holders(), want) {
						t.Fatalf("after %v, the lease has gone to %v, want %v", d, w.holders(), want)
					}
					if elections := nodes[0].State().Term - term; elections != 1 {
						t.Fatalf("after %v, there have been %d elections", d, elections)
					}
				}
			})
		})
	}
}
