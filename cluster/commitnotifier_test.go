package cluster

import (
	"fmt"
	"testing"
	"time"
)

// TestFollowersLearnOfACommitAtOnce uses a profile in which raft itself sends a new commit index
// only after a second.
func TestFollowersLearnOfACommitAtOnce(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		const silence = time.Second
		_, nodes := three(t, func(c *Config) {
			c.Profile = Profile{Heartbeat: silence, Election: silence, LeaderLease: silence / 2, Commit: silence, Transport: silence}
		})
		leader, followers := leaderOf(nodes...)
		began := time.Now()
		for i := range 20 {
			command := fmt.Sprintf("command %d", i)
			propose(t, leader, command)
			for _, f := range followers {
				eventually(t, command+" on a follower", func() bool { return f.fsm.has(command) }, nodes...)
			}
		}
		// Half the time that raft alone would need. A follower may have to wait for raft once, if
		// its answer arrives at the wrong moment.
		if took := time.Since(began); took > 20*silence/2 {
			t.Errorf("20 changes reached the followers after %v", took)
		} else {
			t.Logf("20 changes took %v", took)
		}
	})
}
