package status

import (
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// pausedMove returns the note that says why eligible directors do not take over, if there are any.
func pausedMove(spared []string) []api.Fault {
	if len(spared) == 0 {
		return nil
	}
	return []api.Fault{reply.Fault(fault.MovePaused, "the VIPs stay for now, because moving them to "+shorten.SomeOf(spared)+" did not help")}
}
