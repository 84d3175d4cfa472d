package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// stretching lets the lease stretch so far that a test can tell whether anything has waited for it.
func stretching(c *Config) { c.Profile.Stretch = timing.MaxLease }

// strain keeps the voters from answering until the leader has noticed serious trouble.
func strain(t *testing.T, leader *running, voters ...*running) {
	t.Helper()
	for _, v := range voters {
		defer v.deaf.begin()()
	}
	began := sinceBoot()
	for sinceBoot()-began < leaseProfile.Lease*4/5 || !readLease(leader.lease, (*lease.Machine).Strained) {
		time.Sleep(pollInterval)
	}
}

// overload stalls the leader several times, each time for as long as its leases bear, until they have the longest length.
func overload(leader *running) {
	for d := leaseProfile.Lease * 2 / 3; d < timing.MaxLease/2; d *= 2 {
		hear, wake := leader.deaf.begin(), leader.late.begin()
		time.Sleep(d)
		wake()
		hear()
		time.Sleep(leaseProfile.Lease)
	}
}

// stretched returns a cluster of three whose lease is stretched, the leader first.
func stretched(t *testing.T) (*bed, *watch, []*running) {
	t.Helper()
	b, w, nodes := leased(t, stretching)
	overload(nodes[0])
	var leader *running
	var followers []*running
	eventually(t, "a stretched lease that all have recorded", func() bool {
		leader, followers = leaderOf(nodes...)
		for _, n := range nodes {
			if n.identity.Get().Binding.Leader != leader.id || n.leaseStatus().PromisedUntil-sinceBoot() < timing.MaxLease*9/10 {
				return false
			}
		}
		return leader.State().Stretch.Length == timing.MaxLease
	}, nodes...)
	return b, w, append([]*running{leader}, followers...)
}

// TestStalledVotersKeepTheLeaseStretched: their hellos show that they were not down.
func TestStalledVotersKeepTheLeaseStretched(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, _, nodes := leased(t, stretching)
		time.Sleep(2 * settledInterval)
		strain(t, nodes[0], nodes[1:]...) // so that the lease survives what follows
		eventually(t, "a stretched lease", func() bool { return nodes[0].State().Stretch.Length != 0 }, nodes...)
		for _, n := range nodes[1:] {
			time.AfterFunc(2*leaseProfile.Lease, n.deaf.begin())
		}
		eventually(t, "lasting strain", func() bool {
			s := nodes[0].State().Stretch
			return s.Cause == lease.SlowVoters && s.Until-sinceBoot() > leasing.BriefStrain
		}, nodes...)
	})
}

// TestLeaseOutlivesLeadership: raft deposes a leader that reaches nobody, but its stretched lease goes on.
func TestLeaseOutlivesLeadership(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, w, nodes := stretched(t)
		leader, moves := nodes[0], w.count()
		term := leader.State().Term
		leader.cut()
		// A message from a later term deposes it at once, as a stall would after LeaderLease.
		leader.depose(term + 1)
		eventually(t, "a lease without leadership", func() bool {
			s := leader.State()
			return !s.IsLeader && s.Outlives && s.Active == leader.id
		}, nodes...)
		leader.isCut.Store(false)
		eventually(t, "another election", func() bool { s := leader.State(); return s.IsLeader && s.Term > term }, nodes...)
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.moves != moves || w.told[leader.cfg.Node] == 0 {
			t.Errorf("holders %q; the leader's lease ends at %v", w.all, w.told[leader.cfg.Node])
		}
	})
}

// TestLeaderAgeDuringALongLease: raft's timers are kept from running out, but that is no contact with the leader.
func TestLeaderAgeDuringALongLease(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, _, nodes := stretched(t)
		nodes[1].cut()
		eventually(t, "an age that grows on a follower", func() bool {
			s := nodes[1].State()
			return s.Raft == "follower" && s.Leader == nodes[0].id && s.LeaderAge > 2*leaseProfile.Heartbeat
		}, nodes...)
	})
}

func TestNoStretchBesideAnOlderVoter(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		older := ""
		_, _, nodes := leased(t, func(c *Config) {
			if older == "" {
				older = c.Node
			} else {
				stretching(c)
			}
		})
		for _, n := range nodes {
			if n.cfg.Node == older {
				continue
			}
			eventually(t, "the obstacle", func() bool { return strings.Contains(n.State().StretchObstacle, older) }, nodes...)
			if longest := n.raft.longestLease(); longest != 0 {
				t.Errorf("%s would stretch its lease to %v", n.cfg.Node, longest)
			}
		}
	})
}

// TestRestartedVoterKnowsItsLeader: it is bound to other nodes for the long lease, but not to its leader.
func TestRestartedVoterKnowsItsLeader(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b, _, nodes := stretched(t)
		leader, voter := nodes[0], nodes[1]
		promised := voter.leaseStatus().PromisedUntil
		voter.kill()
		voter = b.run(voter.cfg.unowned())
		eventually(t, "raft", func() bool { return voter.raft.Load() != nil })
		bound := func(id string) time.Duration {
			return readLease(voter.lease, func(m *lease.Machine) time.Duration { return m.Bound(id) })
		}
		if bound(nodes[2].id) < promised || bound(leader.id) > sinceBoot()+leaseProfile.Lease {
			t.Errorf("promised until %v; now it refuses others until %v, and its leader until %v", promised, bound(nodes[2].id), bound(leader.id))
		}
	})
}

// TestReleaseLease: the successor of a crashed leader does not wait for its stretched lease.
func TestReleaseLease(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, w, nodes := stretched(t)
		leader := nodes[0]
		if err := (EndedRun{}).Release(t.Context(), leader.cfg.unowned()); err == nil {
			t.Fatal("the lease of a running node was released")
		}
		leader.kill()
		end := min(nodes[1].leaseStatus().PromisedUntil, nodes[2].leaseStatus().PromisedUntil)

		copied := leader.cfg.unowned()
		copied.Port++
		copied.GossipPort = 0
		if err := (EndedRun{}).Release(t.Context(), copied); err != nil || nodes[1].leaseStatus().PromisedUntil < end {
			t.Fatalf("a copy at another address has released the lease; error: %v", err)
		}

		w.mu.Lock()
		w.until[leader.cfg.Node] = 0 // its host has stopped serving
		w.mu.Unlock()
		if err := (EndedRun{}).Release(t.Context(), leader.cfg.unowned()); err != nil {
			t.Fatal(err)
		}
		if since := awaitHolder(t, w, leader.cfg.Node, nodes[1:]); since >= end-timing.FenceLateness {
			t.Errorf("the successor has waited for the stretched lease")
		}
	})
}

// unowned returns the configuration of a node that has run, for another run without an Owner.
func (c Config) unowned() Config {
	c.Owner = nil
	return c
}

// depose sends raft a vote request of that term with an empty log, which ends its leadership and gets no vote.
func (r *running) depose(term uint64) {
	others, _ := r.raft.otherVoters()
	request := &raft.RequestVoteRequest{RPCHeader: r.transport.Header, Term: term, LeadershipTransfer: true}
	request.ID, request.Addr = []byte(others[0].ID), []byte(others[0].Address)
	r.transport.Inject(r.t.Context(), request)
}
