package status

import (
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/initialvips"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// initialDiffers notes lists that would hold up a rebuilt cluster. Before the first table, the directors report them.
func initialDiffers(s api.Status) []api.Fault {
	if lists := initialvips.Difference(s.Nodes); lists != "" && s.Revision > 0 {
		return []api.Fault{reply.Fault(fault.InitialDiffers, "vip.initial differs: "+lists+"; it has no effect now that the cluster has a table")}
	}
	return nil
}
