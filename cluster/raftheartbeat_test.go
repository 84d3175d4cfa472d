package cluster

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// TestLeaseReplacesHeartbeats: raft's messages no longer reach a follower, but the lease
// requests do. The follower must not stand for election. The leader must send its heartbeats to that
// follower, because raft has to notice the failure, and none to the other one most of the time.
func TestLeaseReplacesHeartbeats(t *testing.T) {
	t.Parallel()
	_, nodes := three(t, func(c *Config) { c.Profile = leaseProfile })
	leader, followers := leaderOf(nodes...)
	needless := func(f *running) func() bool {
		return func() bool {
			return leader.transport.beats.needless(raft.ServerID(f.id), leader.raft.Load().CurrentTerm())
		}
	}
	cut, other := followers[0], followers[1]
	eventually(t, "a needless heartbeat", needless(cut), nodes...)
	if leader.transport.beats.needless(raft.ServerID(cut.id), leader.raft.Load().CurrentTerm()-1) {
		t.Error("a heartbeat of an earlier term is needless")
	}
	leader.noRaftTo.Store(&cut.id)
	leader.closeDialed()
	began := time.Now()
	eventually(t, "contact without raft's messages", func() bool {
		return cut.raft.Load().LastContact().After(began.Add(3 * leaseProfile.Heartbeat))
	}, nodes...)
	if needless(cut)() {
		t.Error("the leader sends no heartbeats to a follower that raft does not reach")
	}
	eventually(t, "a needless heartbeat to the other follower", needless(other), nodes...)
}
