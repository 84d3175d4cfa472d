package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
)

// spoil makes the test writes of a node fail.
func (r *running) spoil() {
	path := filepath.Join(r.cfg.DataDir, datadir.ProbeName)
	if err := errors.Join(os.Remove(path), os.Mkdir(path, 0o700)); err != nil {
		r.t.Fatal(err)
	}
}

func (r *running) isDispensable(want bool, when string) {
	r.t.Helper()
	if got := r.dispensable(r.t.Context()); got != want {
		r.t.Errorf("%s: %s may stop for its disk: %v, want %v", when, r.cfg.Node, got, want)
	}
}

func TestWhoMayStopForItsDisk(t *testing.T) {
	t.Parallel()
	t.Run("three", func(t *testing.T) {
		onFakeClock(t, func(t *testing.T) {
			_, nodes := three(t, nil)
			nodes[0].isDispensable(true, "both others write")
			nodes[1].spoil()
			nodes[0].isDispensable(false, "one other writes")
			nodes[0].leaving.Store(true)
			nodes[0].isDispensable(true, "it was told to stop")
		})
	})
	t.Run("witnesses", func(t *testing.T) {
		onFakeClock(t, func(t *testing.T) {
			made := 0
			_, nodes := three(t, func(c *Config) { made++; c.Witness = made > 1 })
			nodes[0].isDispensable(false, "the only director")
			nodes[1].isDispensable(true, "a witness")
		})
	})
	t.Run("pair", func(t *testing.T) {
		onFakeClock(t, func(t *testing.T) {
			_, _, _, d1, d2 := newHalves(t)
			d1.isDispensable(true, "its peer writes")
			d2.spoil()
			d1.isDispensable(false, "its peer cannot write")
		})
	})
	t.Run("single", func(t *testing.T) {
		onFakeClock(t, func(t *testing.T) {
			b := newBed(t, 1)
			r := b.run(b.config(1, 1))
			formed(t, r)
			r.isDispensable(false, "alone")
		})
	})
}

// TestNoMoveWithoutAnElection: the heir could store its term, and would depose a leader that nobody can replace.
func TestNoMoveWithoutAnElection(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, nodes := three(t, nil)
		leader, followers := leaderOf(nodes...)
		heir := followers[0]
		followers[1].spoil()
		succeed(t, leader.checkElection(t.Context(), heir.ID()))

		leader.spoil()
		if err := leader.leadership.transferTo(heir.self, "a test"); !errors.Is(err, errNoElection) || !leader.State().IsLeader {
			t.Errorf("a transfer while two of three cannot write: %v", err)
		}
	})
}
