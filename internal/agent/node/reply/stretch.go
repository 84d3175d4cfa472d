package reply

import (
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

var stretchCauses = map[lease.Cause]string{
	lease.SlowVoters: "the other nodes did not answer in time",
	lease.SlowLeader: "this node was stalled, or too busy to renew it in time",
	lease.NoLeader:   "the leader's messages did not get through",
	lease.Failover:   "the former owner has failed",
	lease.Inherited:  "it was extended on the former owner",
}

// Stretched says how far the lease is stretched, and why.
func Stretched(s cluster.Stretch) string {
	return fmt.Sprintf("the lease is extended to %s, because %s", s.Length.Round(10*time.Millisecond), stretchCauses[s.Cause])
}
