package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// left returns for how long a node may still serve.
func (w *watch) left(node string) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.until[node] - sinceBoot()
}

// shut notes that a node's host has stopped serving.
func (w *watch) shut(node string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.until[node] = 0
}

// gap returns for how long nobody serves until the node does.
func (w *watch) gap(node string) (gap time.Duration) {
	w.t.Helper()
	last := sinceBoot()
	eventually(w.t, "the lease on "+node, func() bool {
		w.mu.Lock()
		told := w.told[w.holder]
		w.mu.Unlock()
		holder, _ := w.held()
		if holder == "" || told <= sinceBoot() {
			gap += sinceBoot() - last
		}
		last = sinceBoot()
		return holder == node
	})
	return gap
}

// A stretchedCluster has a leader that also owns the group a. Both leases are stretched.
type stretchedCluster struct {
	leader, next *running
	others       []*running
	leases       map[string]*watch
	unfit        atomic.Bool // the leader is
}

// newStretchedCluster returns a pair, or two directors and a witness. tweak may be nil.
func newStretchedCluster(t *testing.T, size int, tweak func(*Config)) *stretchedCluster {
	e, b, c := newEstate(t), newBed(t, size), &stretchedCluster{}
	w := &watch{t: t, until: map[string]time.Duration{}}
	var nodes []*running
	for i := range size {
		cfg := b.config(i+1, size)
		cfg.Witness = i == 2
		e.give(&cfg)
		stretching(&cfg)
		if size == 2 {
			cfg.Pair.Wanted, cfg.Pair.Interfaces = true, []string{"lo"}
			cfg.Pair.VIPs = func() []string { return []string{"192.0.2.1"} }
		}
		ownerOf(&cfg).fitness = func() Fitness {
			if i == 0 && c.unfit.Load() {
				return Fitness{Class: 1, Reasons: []string{"drained"}}
			}
			return Fitness{}
		}
		if tweak != nil {
			tweak(&cfg)
		}
		w.see(&cfg)
		nodes = append(nodes, b.run(cfg))
	}
	if formed(t, nodes...); size == 2 {
		awaitPaired(t, nodes[0], nodes[1])
	}
	c.leader, c.next, c.others, c.leases = nodes[0], nodes[1], nodes[1:], map[string]*watch{"default": w, "a": e.watches["a"]}
	eventually(t, "a transfer to d1", func() bool { return c.leader.Transfer(t.Context(), "d1") == nil && w.left("d1") > 0 }, nodes...)
	e.move("a", c.leader, c.leader)
	time.Sleep(4 * time.Second) // until all are known to be fit
	overload(c.leader)
	for name, w := range c.leases {
		if left := w.left("d1"); left < timing.MaxLease*9/10 {
			t.Fatalf("the lease of %s lasts for %v", name, left)
		}
	}
	return c
}

func withAndWithoutAWitness(t *testing.T, test func(t *testing.T, size int)) {
	t.Parallel()
	for name, size := range map[string]int{"pair": 2, "witness": 3} {
		t.Run(name, func(t *testing.T) { onFakeClock(t, func(t *testing.T) { test(t, size) }) })
	}
}

// movesSoon checks that all leases reach d2 no later than in a failover of a calm cluster.
func (c *stretchedCluster) movesSoon(t *testing.T) {
	t.Helper()
	began, limit := sinceBoot(), leaseProfile.Lease
	if len(c.others) == 1 { // without a gateway, half of a pair is in doubt for seven leases
		limit *= 9
	}
	for name, w := range c.leases {
		if took := awaitHolder(t, w, "d1", c.others) - began; took > limit {
			t.Errorf("%s has moved after %v", name, took)
		}
	}
}

func TestReleaseFreesEveryLease(t *testing.T) {
	withAndWithoutAWitness(t, func(t *testing.T, size int) {
		c := newStretchedCluster(t, size, nil)
		c.leader.kill()
		copied := c.leader.cfg.unowned()
		copied.Port++
		copied.GossipPort = 0
		if err := (EndedRun{}).Release(t.Context(), copied); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * leaseProfile.Lease) // the watches fail if a copy has freed anything
		for _, w := range c.leases {
			w.shut("d1")
		}
		if err := (EndedRun{}).Release(t.Context(), c.leader.cfg.unowned()); err != nil {
			t.Fatal(err)
		}
		c.movesSoon(t)
	})
}

// TestReleaseLetsThePeerServeAtOnce: without the notice, half of a pair that has no gateway waits for seven leases.
func TestReleaseLetsThePeerServeAtOnce(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newStretchedCluster(t, 2, nil)
		cfg := c.leader.cfg.unowned()
		early := FindEndedRun(cfg.DataDir)
		c.leader.kill()
		if err := early.Release(t.Context(), cfg); err != nil {
			t.Fatal(err)
		}
		time.Sleep(leaseProfile.Lease / 6) // the watches fail if the peer serves
		for _, w := range c.leases {
			w.shut("d1")
		}
		if err := FindEndedRun(cfg.DataDir).Release(t.Context(), cfg); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond)
		for name, w := range c.leases {
			if w.left("d2") <= 0 {
				t.Errorf("d2 does not serve %s", name)
			}
		}
		if s := c.next.State().Pair; !s.Alone || s.HearsPeer {
			t.Errorf("d2 reports %+v", s)
		}
	})
}

// TestReleaseOfACopyBesideItsOriginal: the copy has the same host, address and port, but a lock of its own.
func TestReleaseOfACopyBesideItsOriginal(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newStretchedCluster(t, 3, nil)
		copied := c.leader.cfg.unowned()
		copied.DataDir = filepath.Join(t.TempDir(), "copy")
		synctest.Wait()
		if err := os.CopyFS(copied.DataDir, os.DirFS(c.leader.cfg.DataDir)); err != nil {
			t.Fatal(err)
		}
		c.leader.cut()
		if err := (EndedRun{}).Release(t.Context(), copied); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("got %v, want that the port is in use", err)
		}
		time.Sleep(2 * leaseProfile.Lease) // the watches fail if the copy has freed anything
	})
}

func TestAStartWaitsForARelease(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newStretchedCluster(t, 3, nil)
		c.leader.kill()
		for _, w := range c.leases {
			w.shut("d1")
		}
		defer c.others[1].deaf.begin()()
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		released := make(chan error, 1)
		go func() { released <- (EndedRun{}).Release(ctx, c.leader.cfg.unowned()) }()
		time.Sleep(10 * time.Millisecond)
		began := time.Now()
		if err := (EndedRun{}).Release(ctx, c.leader.cfg.unowned()); !errors.Is(err, datadir.ErrInUse) || time.Since(began) != 0 {
			t.Errorf("a second release: %v, after %v", err, time.Since(began))
		}
		n, err := New(c.leader.cfg.unowned())
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(<-released, n.port.Probe(), n.Close()); err != nil {
			t.Error(err)
		}
	})
}

func TestReleaseFreesTheGroupsOfAFollower(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newStretchedCluster(t, 3, nil)
		if err := c.leader.Transfer(t.Context(), "d2"); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the record of another leader", func() bool { return !c.leader.identity.Get().Led() })
		c.leader.kill()
		c.leases["a"].shut("d1")
		if err := (EndedRun{}).Release(t.Context(), c.leader.cfg.unowned()); err != nil {
			t.Fatal(err)
		}
		if gap := c.leases["a"].gap("d2"); gap > leaseProfile.Lease/6 {
			t.Errorf("nobody serves for %v", gap)
		}
	})
}

// TestReleaseOfALeaseThatNeverStretches: a lease of one's own can be long too.
func TestReleaseOfALeaseThatNeverStretches(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, w, nodes := leased(t, nil)
		time.Sleep(4 * time.Second)
		leader, _ := leaderOf(nodes...)
		leader.kill()
		end := sinceBoot() + w.left(leader.cfg.Node)
		w.shut(leader.cfg.Node)
		if err := (EndedRun{}).Release(t.Context(), leader.cfg.unowned()); err != nil {
			t.Fatal(err)
		}
		if since := awaitHolder(t, w, leader.cfg.Node, nil); since >= end {
			t.Error("the successor has waited for the lease")
		}
	})
}

// TestStopFreesTheLeasesThatItCannotHandOver: the others hear nothing until the stop is over.
func TestStopFreesTheLeasesThatItCannotHandOver(t *testing.T) {
	withAndWithoutAWitness(t, func(t *testing.T, size int) {
		c := newStretchedCluster(t, size, nil)
		func() {
			for _, other := range c.others {
				defer other.deaf.begin()()
			}
			time.Sleep(leaseProfile.Lease / 2)
			c.leader.stop()
		}()
		c.movesSoon(t)
	})
}

// TestMoveToALateTarget holds the target's lease requests back after its election.
func TestMoveToALateTarget(t *testing.T) {
	for name, tt := range map[string]struct{ late, gap time.Duration }{
		"within the transfer": {2 * leaseProfile.Lease, leaseProfile.Lease / 10},
		"after the transfer":  {5 * time.Second, leaseProfile.Lease},
	} {
		t.Run(name, func(t *testing.T) {
			withAndWithoutAWitness(t, func(t *testing.T, size int) {
				limit := tt.gap
				if size == 3 && tt.late > 2*leaseProfile.Lease {
					limit = timing.MaxLease / 5 // no permit bridges the wait
				}
				var moves atomic.Bool
				c := newStretchedCluster(t, size, func(cfg *Config) {
					ownerOf(cfg).ready = func(context.Context) {
						if moves.Swap(false) {
							time.Sleep(tt.late)
						}
					}
				})
				moves.Store(true)
				c.unfit.Store(true)
				if gap := c.leases["default"].gap("d2"); gap > limit {
					t.Errorf("nobody serves for %v", gap)
				}
			})
		})
	}
}

func TestATransferWhoseReasonHasEndedMovesNothing(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		w := &watch{t: t, until: map[string]time.Duration{}}
		_, nodes := three(t, func(c *Config) { c.Profile = leaseProfile; w.see(c) })
		time.Sleep(10 * time.Second)
		owner, since := w.held()
		i := slices.IndexFunc(nodes, func(r *running) bool { return r.cfg.Node == owner })
		err := nodes[i].leadership.transferIf(nodes[i].entryOf(nodes[(i+1)%3].ID()), "it served", func() bool { return false })
		time.Sleep(10 * time.Second)
		if now, from := w.held(); err != nil || now != owner || from != since {
			t.Errorf("%s had the lease since %v, and %s has it since %v: %v", owner, since, now, from, err)
		}
	})
}

// TestRequestsThatMoveTheLeader come from another member, and the leader answers long after it has ceased to lead.
func TestRequestsThatMoveTheLeader(t *testing.T) {
	for name, request := range map[string]func(context.Context, *running) error{
		"transfer": func(ctx context.Context, by *running) error { return by.Transfer(ctx, "d2") },
		"remove":   func(ctx context.Context, by *running) error { return by.RemoveMember(ctx, "d1") },
	} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				h := newWatchedBed(t)
				c1, c2 := h.config(1, 2), h.config(2, 2)
				var slow atomic.Bool
				ownerOf(&c1).release = func(context.Context) error {
					if slow.Load() {
						time.Sleep(2 * lateAnswer)
					}
					return nil
				}
				d1, d2 := h.half(c1), h.half(c2)
				awaitPaired(t, d1, d2)
				eventually(t, "a transfer to d1", func() bool { return d1.Transfer(t.Context(), "d1") == nil && h.watch.left("d1") > 0 }, d1, d2)
				time.Sleep(4 * time.Second)
				slow.Store(true)
				if err := request(t.Context(), d2); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// TestRemovalOutlastsStretchedLeases: between the demotion and the removal, the groups' leases must have ended.
func TestRemovalOutlastsStretchedLeases(t *testing.T) {
	withAndWithoutAWitness(t, func(t *testing.T, size int) {
		c := newStretchedCluster(t, size, nil)
		if err := c.next.RemoveMember(t.Context(), "d1"); err != nil {
			t.Error(err)
		}
	})
}
