package status

import (
	"github.com/ipvs-ha/ipvs-ha/agent/internal/initialvips"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/reply"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

// initialDiffers notes lists that would hold up a rebuilt cluster. Before the first table, the directors report them.
func initialDiffers(s api.Status) []api.Fault {
	if lists := initialvips.Difference(s.Nodes); lists != "" && s.Revision > 0 {
		return []api.Fault{reply.Fault(fault.InitialDiffers, "vip.initial differs: "+lists+"; it has no effect now that the cluster has a table")}
	}
	return nil
}
