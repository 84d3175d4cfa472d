package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// spoil makes the test writes of a node fail.
func (r *running) spoil() {
	path := filepath.Join(r.cfg.DataDir, probeName)
	if err := errors.Join(os.Remove(path), os.Mkdir(path, 0o700)); err != nil {
		r.t.Fatal(err)
	}
}

func (r *running) isDispensable(want bool, when string) {
	r.t.Helper()
	if got := r.dispensable(r.t.Context(), 0); got != want {
		r.t.Errorf("%s: %s may stop for its disk: %v, want %v", when, r.cfg.Node, got, want)
	}
}

func TestWhoMayStopForItsDisk(t *testing.T) {
	t.Parallel()
	t.Run("three", func(t *testing.T) {
		t.Parallel()
		_, nodes := three(t, nil)
		nodes[0].isDispensable(true, "both others write")
		_, err := nodes[0].requests.Do(t.Context(), nodes[1].ID(), nodes[1].cfg.advertised(), peer.Request{Method: "of a later release"})
		if writes(err, false) || !writes(err, true) {
			t.Errorf("an older release, which answers %q, must count only after a while", err)
		}
		nodes[1].spoil()
		nodes[0].isDispensable(false, "one other writes")
		nodes[0].leaving.Store(true)
		nodes[0].isDispensable(true, "it was told to stop")
	})
	t.Run("witnesses", func(t *testing.T) {
		t.Parallel()
		made := 0
		_, nodes := three(t, func(c *Config) { made++; c.Witness = made > 1 })
		nodes[0].isDispensable(false, "the only director")
		nodes[1].isDispensable(true, "a witness")
	})
	t.Run("pair", func(t *testing.T) {
		t.Parallel()
		_, _, _, d1, d2 := newHalves(t)
		d1.isDispensable(true, "its peer writes")
		d2.spoil()
		d1.isDispensable(false, "its peer cannot write")
	})
	t.Run("single", func(t *testing.T) {
		t.Parallel()
		b := newBed(t, 1)
		r := b.run(b.config(1, 1))
		formed(t, r)
		r.isDispensable(false, "alone")
	})
}

func TestSharedStallFailsNoDisk(t *testing.T) {
	d, others := newDisk("/somewhere", time.Nanosecond), false
	d.dispensable = func(context.Context, time.Duration) bool { return others }
	age := func(write bool, ticks int) {
		for others = write; ticks > 0; ticks-- {
			d.age(t.Context())
		}
	}
	_ = d.watch("write", 0, func() error {
		for range 3 {
			age(false, 3*writeTicks)
			age(true, askTicks) // the others have returned first
		}
		if err := d.failure(); err != nil {
			t.Errorf("while all disks stall: %v", err)
		}
		if since, err := d.stalledSince(), d.works(t.Context()); since.IsZero() || !errors.Is(err, ErrDiskStalled) {
			t.Errorf("the disk stalls since %v, and tells the others: %v", since, err)
		}
		if age(true, 1); !errors.Is(d.failure(), ErrDiskStalled) {
			t.Errorf("when only this disk stalls: %v, want ErrDiskStalled", d.failure())
		}
		return nil
	})
	if since := d.stalledSince(); !since.IsZero() {
		t.Errorf("after the write, the disk stalls since %v", since)
	}
}

func TestStoreKnowsItsLastConfiguration(t *testing.T) {
	var s store
	for _, step := range []struct {
		entry raft.Log
		want  uint64
	}{
		{raft.Log{Index: 1, Type: raft.LogConfiguration}, 1},
		{raft.Log{Index: 2, Type: raft.LogCommand}, 1},
		{raft.Log{Index: 3, Type: raft.LogConfiguration}, 3},
		{raft.Log{Index: 3, Type: raft.LogNoop}, 2}, // a new leader replaces it
	} {
		if s.noteStored(&step.entry); s.lastConfiguration.Load() != step.want {
			t.Errorf("after %v at %d: %d, want %d", step.entry.Type, step.entry.Index, s.lastConfiguration.Load(), step.want)
		}
	}
}
