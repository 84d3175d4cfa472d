package cluster

import (
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

const (
	testedLease = 65 * time.Millisecond // shorter leases need a host with accurate timers
	timerTests  = 20                    // number of timers to measure at startup
	timerTest   = time.Millisecond      // length of each
)

// checkPace returns an error if the leases are shorter than testedLease, and this host or its disk is
// too slow for them. If the node is already a member, checkPace only logs the reason, because a slow
// member is better than a lost one.
func (n *Node) checkPace() error {
	profile := n.cfg.Profile
	if profile.Lease == 0 || profile.Lease >= testedLease {
		return nil
	}
	pace := timing.Pace{Write: n.disk.Commit}
	for range timerTests {
		began := time.Now()
		time.Sleep(timerTest)
		pace.Timers = max(pace.Timers, time.Since(began)-timerTest)
	}
	err := profile.Fits(pace)
	if err == nil {
		return nil
	}
	if n.identity.Get().Member {
		n.log.Warn("this host may lose the lease without a fault, because it is too slow; use a slower cluster.profile on all nodes", "reason", err)
		return nil
	}
	return fmt.Errorf("cluster.profile: %w; use a slower profile on all nodes", err)
}
