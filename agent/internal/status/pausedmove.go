package status

import (
	"github.com/ipvs-ha/ipvs-ha/agent/internal/reply"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/shorten"
)

// pausedMove returns the note that says why eligible directors do not take over, if there are any.
func pausedMove(spared []string) []api.Fault {
	if len(spared) == 0 {
		return nil
	}
	return []api.Fault{reply.Fault(fault.MovePaused, "the VIPs stay for now, because moving them to "+shorten.SomeOf(spared)+" did not help")}
}
