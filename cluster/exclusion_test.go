package cluster

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
)

const upgradeStep = "to " + release.Previous + " first, or stop all agents"

// tooOld and current give a node a release. Only the current one excludes the other.
func tooOld(c Config) Config {
	c.Level, c.PeerLevel, c.Version = 1, 0, "0.7.0"
	return c
}

func current(c Config) Config {
	c.Level, c.PeerLevel, c.Version = 2, 2, release.Version
	return c
}

// watchedThree returns a cluster of one release whose leases are watched.
func watchedThree(t *testing.T, of func(Config) Config) (*bed, *watch, []*running) {
	t.Helper()
	w := &watch{t: t, until: map[string]time.Duration{}}
	b, nodes := three(t, func(c *Config) {
		*c = of(*c)
		c.Profile = leaseProfile
		w.see(c)
	})
	awaitLeaseAmong(t, w, nodes...)
	time.Sleep(2 * settledInterval) // for the address books
	return b, w, nodes
}

// awaitLeaseAmong waits until one of the nodes has the lease.
func awaitLeaseAmong(t *testing.T, w *watch, nodes ...*running) {
	t.Helper()
	eventually(t, "a lease", func() bool {
		holder, _ := w.held()
		return slices.ContainsFunc(nodes, func(r *running) bool { return r.cfg.Node == holder })
	}, nodes...)
}

func awaitExcluded(t *testing.T, r, old *running) {
	t.Helper()
	eventually(t, "an excluded member", func() bool {
		return slices.ContainsFunc(r.State().Members, func(m Member) bool {
			return m.ID == old.id && m.Excluded && !m.Reachable && strings.Contains(m.Rejection, "runs 0.7.0")
		})
	}, r, old)
}

func awaitRefusal(t *testing.T, r *running) {
	t.Helper()
	select {
	case <-r.done:
	case <-time.After(patience):
		t.Fatalf("%s runs beside a release that is too old", r.cfg.Node)
	}
	if r.err == nil || !strings.Contains(r.err.Error(), upgradeStep) {
		t.Fatalf("%s has ended with %v, want the step", r.cfg.Node, r.err)
	}
}

func TestNoStartBesideAReleaseThatIsTooOld(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, w, nodes := watchedThree(t, tooOld)
		leader, followers := leaderOf(nodes...)
		propose(t, leader, "before")
		moves := w.count()

		followers[0].stop()
		awaitRefusal(t, b.run(current(followers[0].cfg)))
		newcomer := current(b.config(4, 0))
		newcomer.Profile = leaseProfile
		waits := b.run(newcomer)
		eventually(t, "the step on a new node", func() bool { return strings.Contains(waits.State().Waiting, upgradeStep) }, waits)
		waits.stop()
		if holder, _ := w.held(); holder != leader.cfg.Node || w.count() != moves {
			t.Errorf("%q has the lease after the refusals, and it has moved %d times", holder, w.count()-moves)
		}

		// The last old member has no majority, so only a start brings service back.
		followers[1].stop()
		eventually(t, "a lost leadership", func() bool { return leader.State().Leader == "" }, leader)
		upgraded := []*running{b.run(current(followers[0].cfg)), b.run(current(followers[1].cfg))}
		awaitLeaseAmong(t, w, upgraded...)
		awaitExcluded(t, upgraded[0], leader)

		leader.stop()
		last := b.run(current(leader.cfg))
		formed(t, append(upgraded, last)...)
		eventually(t, "the old command", func() bool { return last.fsm.has("before") }, last)
	})
}

func TestAReturningMemberThatIsTooOldTakesNoPart(t *testing.T) {
	// After a downgrade, the others learn of the release only when the member is back.
	for name, former := range map[string]func(Config) Config{"it has missed the upgrade": tooOld, "it was downgraded": current} {
		variant(t, name, func(t *testing.T) {
			b, w, nodes := watchedThree(t, former)
			for _, r := range nodes {
				r.stop()
			}
			stay := []*running{b.run(current(nodes[0].cfg)), b.run(current(nodes[1].cfg))}
			awaitLeaseAmong(t, w, stay...)
			leader, followers := leaderOf(stay...)
			moves := w.count()

			old := b.run(tooOld(nodes[2].cfg))
			awaitExcluded(t, leader, old)
			awaitExcluded(t, followers[0], old)
			eventually(t, "the remedy on the old member", func() bool { return strings.Contains(old.State().Waiting, release.Remedy) }, old)
			propose(t, leader, "after")
			if err := leader.Transfer(t.Context(), old.cfg.Node); err == nil {
				t.Error("a transfer to the old member has succeeded")
			}
			if w.count() != moves {
				t.Errorf("the lease has moved %d times", w.count()-moves)
			}

			// Its vote makes no majority either.
			leader.kill()
			time.Sleep(time.Minute)
			if holder, _ := w.held(); holder != "" || old.fsm.has("after") {
				t.Errorf("%q has the lease; the old member has the command: %t", holder, old.fsm.has("after"))
			}
			awaitLeaseAmong(t, w, b.run(leader.cfg), followers[0])
		})
	}
}

// Raft may connect before the first hello has shown the release.
func TestAMemberThatIsTooOldLosesItsStreams(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, _, nodes := watchedThree(t, current)
		leader, followers := leaderOf(nodes...)
		followers[0].stop()

		var greets atomic.Bool
		old := b.run(tooOld(followers[0].cfg), func(n *Node) {
			dial, serve := n.dial, n.port.Serve
			n.dial = func(ctx context.Context, stream, id, address string) (net.Conn, error) {
				if !greets.Load() {
					return nil, net.ErrClosed
				}
				return dial(ctx, stream, id, address)
			}
			n.port.Serve = func(ctx context.Context, conn net.Conn, from peer.Preface) {
				if greets.Load() || from.Stream == peer.StreamRaft {
					serve(ctx, conn, from)
				}
			}
		})
		eventually(t, "raft's heartbeats", func() bool { return old.State().Leader == leader.id }, old)

		greets.Store(true)
		awaitExcluded(t, leader, old)
		eventually(t, "their end", func() bool { return old.State().Leader == "" }, old)
	})
}

func TestNoNodeThatIsTooOldJoins(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, _, _ := watchedThree(t, current)
		cfg := tooOld(b.config(4, 0))
		cfg.Profile = leaseProfile
		old := b.run(cfg)
		eventually(t, "the reason for waiting", func() bool { return strings.Contains(old.State().Waiting, release.Remedy) }, old)
	})
}

func TestAPairWithAHalfThatIsTooOld(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		var unfit atomic.Bool
		h := newWatchedBed(t)
		c1, c2 := h.config(1, 2), h.config(2, 2)
		ownerOf(&c1).fitness = func() Fitness {
			if unfit.Load() {
				return Fitness{Class: 8, Reasons: []string{"its program is dead"}}
			}
			return Fitness{}
		}
		d1, d2 := h.half(tooOld(c1)), h.half(tooOld(c2))
		awaitPaired(t, d1, d2)

		d1.stop()
		awaitLeaseAmong(t, h.watch, d2)
		awaitRefusal(t, h.half(current(c1)))

		// A peer that is down keeps nobody from starting, and gets nothing when it returns.
		d2.stop()
		d1 = h.half(current(c1))
		awaitLeaseAmong(t, h.watch, d1)
		moves := h.watch.count()
		d2 = h.half(tooOld(c2))
		awaitExcluded(t, d1, d2)
		eventually(t, "its beacons", func() bool { return d1.State().Pair.HearsPeer }, d1)
		refuses(t, d1, release.Remedy)
		unfit.Store(true)
		time.Sleep(time.Minute)
		if holder, _ := h.watch.held(); holder != "d1" || h.watch.count() != moves {
			t.Errorf("%q serves, after %d moves", holder, h.watch.count()-moves)
		}

		d2.stop()
		awaitPaired(t, d1, h.half(current(c2)))
	})
}

func TestAHalfStartsIfItsOldPeerWouldFailTheClients(t *testing.T) {
	for name, c := range map[string]struct {
		fitness       Fitness
		lends, starts bool
	}{
		"a minor fault":  {fitness: Fitness{Class: lease.MinorClasses}},
		"a dead program": {fitness: Fitness{Class: 8}, starts: true},
		"a replica":      {fitness: Fitness{Barred: true}.Bounded(), starts: true},
		"an old table":   {lends: true, starts: true},
	} {
		variant(t, name, func(t *testing.T) {
			h := newWatchedBed(t)
			c1, c2 := h.config(1, 2), h.config(2, 2)
			for _, cfg := range []*Config{&c1, &c2} {
				cfg.Pair.ChangesAlone = func() bool { return c.lends }
				cfg.Pair.ReadAhead = func(uint64, func(uint64, *raft.Log) error) error { return nil }
			}
			ownerOf(&c2).fitness = func() Fitness { return c.fitness }
			d1, d2 := h.half(tooOld(c1)), h.half(tooOld(c2))
			awaitPaired(t, d1, d2)
			propose(t, d1, "before")

			d2.stop()
			d1.stop()
			d2 = h.half(tooOld(c2))
			time.Sleep(2 * settledInterval)

			d1 = h.half(current(c1))
			if !c.starts {
				awaitRefusal(t, d1)
				return
			}
			awaitExcluded(t, d1, d2)
			time.Sleep(time.Minute)
			d1.stop() // which fails after a refusal
		})
	}
}

// Three old members of six look like half of them, but one has no vote.
func TestVotersStartBesideOldMembersWithoutALeader(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 3)
		var nodes []*running
		for i, expect := range []int{3, 3, 3, 0, 0, 0} {
			nodes = append(nodes, b.run(tooOld(b.config(i+1, expect))))
		}
		voters, others := awaitSeats(t, nodes, WantedVoters, 6)
		time.Sleep(2 * settledInterval)
		for _, r := range nodes {
			r.kill()
		}

		for _, r := range slices.Concat(voters[3:], others) {
			b.run(r.cfg)
		}
		time.Sleep(2 * settledInterval)
		var upgraded []*running
		for _, r := range voters[:3] {
			upgraded = append(upgraded, b.run(current(r.cfg)))
		}
		eventually(t, "a leader", func() bool { return upgraded[0].State().Leader != "" }, upgraded...)
	})
}
