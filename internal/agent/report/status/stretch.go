package status

import (
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// reportStretch adds to the status of this node how its lease is stretched, or what keeps it from stretching. now is
// the time since boot.
func reportStretch(status *api.NodeStatus, state cluster.State, now time.Duration) {
	if state.StretchObstacle != "" {
		status.Faults = append(status.Faults, reply.Fault(fault.StretchLimited, state.StretchObstacle))
	}
	s := state.Stretch
	if s.Length == 0 {
		return
	}
	status.Stretch = &api.Stretch{Lease: s.Length.Microseconds(), Cause: string(s.Cause), Seconds: int64((now - s.Since) / time.Second)}
	end := "it is shrinking"
	if left := s.Until - now; left > 0 {
		end = fmt.Sprintf("it shrinks in %s unless that happens again", max(left.Round(time.Second), time.Second))
	}
	message := fmt.Sprintf("%s; a failover would take that long; %s", reply.Stretched(s), end)
	status.Faults = append(status.Faults, reply.Fault(fault.Stretched, message))
}
