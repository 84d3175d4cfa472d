package cluster

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
)

// ended waits until Run on a node with a faulty disk has returned, and checks its error.
func (r *running) ended() {
	r.t.Helper()
	select {
	case <-r.done:
	case <-time.After(patience):
		r.t.Fatalf("%s: Run has not returned within %v", r.cfg.Node, patience)
	}
	if !errors.Is(r.err, ErrDiskStalled) || !strings.Contains(r.err.Error(), r.cfg.DataDir) {
		r.t.Errorf("%s: Run: %v, want ErrDiskStalled and the directory", r.cfg.Node, r.err)
	}
	if r.listens() {
		r.t.Errorf("%s: the cluster port still accepts connections", r.cfg.Node)
	}
}

// isSilent waits until the other nodes have no open connection from the node.
func (r *running) isSilent(others ...*running) {
	r.t.Helper()
	for _, other := range others {
		eventually(r.t, "no connection of "+r.cfg.Node+" is open at "+other.cfg.Node, func() bool {
			other.mu.Lock()
			defer other.mu.Unlock()
			for conn := range other.accepted {
				if strings.HasPrefix(conn.RemoteAddr().String(), r.cfg.Address.String()+":") {
					return false
				}
			}
			return true
		})
	}
}

// write proposes a command that may fail.
func (r *running) write() {
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, _, _ = r.Propose(ctx, []byte("x"))
	}()
}

func TestLeaderWhoseDiskHangs(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, w, nodes := leased(t, func(c *Config) {
			c.writeLimit = datadir.WriteLimit
			c.Handler = func(ctx context.Context, _, _ string, _ []byte) ([]byte, error) { <-ctx.Done(); return nil, nil }
		})
		leader := nodes[0]
		called := make(chan struct{})
		go func() {
			defer close(called)
			_, _ = leader.Call(context.Background(), nodes[1].ID(), "hang", nil)
		}()
		resume := leader.stalled.begin()
		defer resume()
		began := sinceBoot()
		leader.write()
		leader.ended()
		took := sinceBoot() - began
		t.Logf("Run returned %v after the write", took)
		if most := datadir.WriteLimit + datadir.LeaveTime + 2*time.Second; took > most {
			t.Errorf("Run returned %v after the write, want at most %v", took, most)
		}
		w.mu.Lock()
		if until := w.told[leader.cfg.Node]; until > began+took {
			t.Errorf("its lease goes on for %v", until-began-took)
		}
		w.mu.Unlock()
		leader.isSilent(nodes[2])
		select {
		case <-called:
		case <-time.After(time.Second):
			t.Error("a request under way has kept its connection")
		}
		awaitHolder(t, w, leader.cfg.Node, nodes[1:])
		propose(t, nodes[1], "goes on")
	})
}

func TestFollowerWhoseDiskHangs(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, nodes := three(t, func(c *Config) { c.writeLimit = datadir.WriteLimit })
		leader, followers := leaderOf(nodes...)
		resume := followers[0].stalled.begin()
		defer resume()
		propose(t, leader, "goes on")
		followers[0].ended()
		followers[0].isSilent(leader, followers[1])
		propose(t, leader, "and on")
	})
}

// TestFailingDiskIsNoPanic makes two of raft's writes fail: a leader's new entry and a
// follower's new term.
func TestFailingDiskIsNoPanic(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, nodes := three(t, nil)
		leader, followers := leaderOf(nodes...)
		if err := followers[0].raft.store.BoltStore.Close(); err != nil {
			t.Fatal(err)
		}
		if err := leader.raft.store.BoltStore.Close(); err != nil {
			t.Fatal(err)
		}
		leader.write()
		leader.ended()
		followers[0].ended()
	})
}

func TestNodeWaitsForItsDisk(t *testing.T) {
	t.Parallel()
	b := newRealBed(t, 1) // on the fake clock a disk takes no time
	cfg := b.config(1, 1)
	var log lockedBuffer
	cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
	cfg.Profile = leaseProfile
	cfg.Profile.Stagger = time.Nanosecond
	inTheWay := filepath.Join(cfg.DataDir, "probe")
	if err := os.MkdirAll(inTheWay, 0o700); err != nil {
		t.Fatal(err)
	}
	r := b.run(cfg)
	eventually(t, "the reason for waiting", func() bool { return strings.Contains(r.State().Waiting, cfg.DataDir) }, r)
	if r.listens() {
		t.Error("the cluster port is open before the disk works")
	}
	if err := os.Remove(inTheWay); err != nil {
		t.Fatal(err)
	}
	formed(t, r)
	for _, want := range []string{"is a directory", "accepts writes again", "elections on this disk take longer"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %q", want)
		}
	}
}

func TestNodeWithoutADiskStops(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 1)
		cfg := b.config(1, 1)
		if err := os.MkdirAll(filepath.Join(cfg.DataDir, "probe"), 0o700); err != nil {
			t.Fatal(err)
		}
		r := b.run(cfg)
		eventually(t, "the reason for waiting", func() bool { return strings.Contains(r.State().Waiting, cfg.DataDir) }, r)
		r.stop()
	})
}
