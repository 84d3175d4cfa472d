package grouplease

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// TestOrderOfSuccession compares d2 and d3 after the loss of d1, and as its heirs.
func TestOrderOfSuccession(t *testing.T) {
	type fit = lease.Fitness
	failed := &lease.Failure{Fitness: fit{Class: 1}}
	for _, c := range []struct {
		name            string
		d2, d3          fit
		rank2, rank3    int
		successor, heir string
	}{
		{"the lower id", fit{}, fit{}, 0, 0, "d2", "d2"},
		{"preference before id", fit{}, fit{Preference: 1}, 0, 0, "d3", "d3"},
		{"rank before preference", fit{Preference: lease.MaxPreference}, fit{}, 0, 1, "d3", "d3"},
		{"fitness before rank", fit{Class: 1}, fit{}, 5, 0, "d3", "d3"},
		{"fewer faults of a kind", fit{Class: 1, Weights: lease.Weights{2}}, fit{Class: 1, Weights: lease.Weights{1}}, 5, 0, "d3", "d3"},
		{"any fault before a bar", fit{Barred: true}, fit{Class: lease.MaxClass}, 5, 0, "d3", "d3"},
		{"a failed tenure counts only for heirs", fit{Failed: failed}, fit{}, 5, 0, "d2", "d3"},
	} {
		t.Run(c.name, func(t *testing.T) {
			bad := story{in: three, run: func(w *world, d1, d2, d3 *host) {
				d2.rank[1], d3.rank[1] = c.rank2, c.rank3
				d2.setFitness(1, c.d2)
				d3.setFitness(1, c.d3)
				if w.loses(leasing.SteadyTime, 0); d1.machine.Heirs(1)[0] != c.heir {
					w.fail("the heir is %q, want %s", d1.machine.Heirs(1)[0], c.heir)
				}
				d1.powerOff()
				w.run(second)
				w.expect(1, "d1", c.successor)
			}}.tell(1, "", nil)
			if bad != "" {
				t.Error(bad)
			}
		})
	}
}

func TestGiveRefuses(t *testing.T) {
	w := changing.start(1, nil)
	w.run(second)
	for _, c := range []struct {
		name, from, to string
		want           bool
	}{
		{"not the owner", "d2", "d3", false},
		{"to itself", "d1", "d1", false},
		{"to a member without a vote", "d1", "d4", false},
		{"to a stranger", "d1", "d9", false},
		{"to another voter", "d1", "d3", true},
		{"during a move", "d1", "d2", false},
	} {
		if got := w.host(c.from).machine.Give(1, c.to, ""); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}
