package cluster

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/twin"
)

// cloned returns the configuration of another host with a copy of a stopped node's data directory.
func (b *bed) cloned(original Config, host int) Config {
	b.t.Helper()
	cfg := b.config(host, original.Expect)
	if err := os.CopyFS(cfg.DataDir, os.DirFS(original.DataDir)); err != nil {
		b.t.Fatal(err)
	}
	return cfg
}

func awaitCopyStops(t *testing.T, original, copied *running) {
	t.Helper()
	select {
	case <-copied.done:
	case <-original.done:
		t.Fatalf("the original has stopped: %v", original.err)
	case <-time.After(patience):
		t.Fatal("neither node has stopped")
	}
	if !errors.Is(copied.err, ErrCopied) || !strings.Contains(copied.err.Error(), original.self.Address) {
		t.Errorf("the copy has ended with %v", copied.err)
	}
	propose(t, original, "it still runs")
}

// TestCopyOfASingleNode starts the copy first, and twice, so that it is a settled cluster when the original boots.
func TestCopyOfASingleNode(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 1)
		cfg := b.config(1, 1)
		original := b.run(cfg)
		formed(t, original)
		original.stop()
		clone := b.cloned(cfg, 2)
		copied := b.run(clone)
		eventually(t, "a copy at its own address", copied.joiner.settled, copied)
		copied.stop()
		copied = b.run(clone)
		formed(t, copied)
		awaitCopyStops(t, b.run(cfg), copied)
	})
}

// TestCopyOfANodeWithoutACluster: an image was made after the agent's first start.
func TestCopyOfANodeWithoutACluster(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 2)
		cfg := b.config(1, 2)
		original := b.run(cfg)
		eventually(t, "a start", func() bool { return original.raft.Load() != nil }, original)
		original.stop()
		copied := b.run(b.cloned(cfg, 3))
		eventually(t, "a start", func() bool { return copied.raft.Load() != nil }, copied)
		original = b.run(cfg)
		eventually(t, "an original that names its copy", func() bool { return slices.Contains(original.State().Copies, copied.self.Address) }, original, copied)
		<-copied.done
		formed(t, original, b.run(b.config(2, 2)))
		awaitCopyStops(t, original, copied)
	})
}

// TestCopyInThePlaceOfThePeer clones the survivor of a pair, and gives the clone the name and address of the dead peer.
func TestCopyInThePlaceOfThePeer(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		copyFirst, recovered bool
		tweaks               []func(*Node)
	}{
		"at its start":                 {},
		"after a recovery":             {recovered: true},
		"the original boots later":     {copyFirst: true},
		"by beacons":                   {tweaks: []func(*Node){onlyBeacons}},
		"by beacons, after a recovery": {recovered: true, tweaks: []func(*Node){onlyBeacons}},
	} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				h, c1, _, d1, d2 := newHalves(t)
				lose(t, d2, d1)
				d1.kill()
				clone := h.cloned(c1, 2)
				clone.Profile, clone.Pair.Wanted = leaseProfile, true // without a carrier it never claims
				var copied *running
				if tc.copyFirst {
					copied = h.run(clone)
					eventually(t, "a start", func() bool { return copied.State().Pair.Peer != "" }, copied)
				}
				d1 = h.half(bootingAlone(c1), tc.tweaks...)
				if tc.recovered {
					eventually(t, "a start", func() bool { return d1.State().Pair.Alone }, d1)
					mustRecover(t, d1, "d2")
				}
				if !tc.copyFirst {
					eventually(t, "a start", func() bool { return d1.State().Pair.Peer != "" }, d1)
					copied = h.run(clone, tc.tweaks...)
				}
				if !tc.recovered {
					eventually(t, "the end of the copy", func() bool { return isDone(copied) || isDone(d1) }, d1, copied)
					mustRecover(t, d1, "d2")
				}
				awaitCopyStops(t, d1, copied)
			})
		})
	}
}

func isDone(r *running) bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

func TestOlderReleaseWithTheSameID(t *testing.T) {
	home, moved := twin.Run{ID: 1, Began: 5, Moves: 2}, twin.Run{ID: 1, Began: 5, Hops: 1}
	if presumedRun(home, false).Beats(home) || !presumedRun(home, true).Beats(home) || !presumedRun(moved, false).Beats(moved) {
		t.Error("it must win if the members know it or this node has moved, and only then")
	}
}
