package reconcile

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var nudgeKey = ipvs.ServiceAt(ipvs.TCP, ipvs.NudgeAddress)

// withoutNudge takes the faults of the nudge service out of refused, and returns a warning for them: the table works
// without that service.
func withoutNudge(refused []fault.Fault) (rest, warnings []fault.Fault) {
	ofNudge := func(f fault.Fault) bool { return f.Service == nudgeKey }
	i := slices.IndexFunc(refused, ofNudge)
	if i < 0 {
		return refused, nil
	}
	return slices.DeleteFunc(slices.Clone(refused), ofNudge), []fault.Fault{{
		Code: fault.NoPromptSync, Object: "prompt sync", Remedy: refused[i].Remedy,
		Message: "records may be 3 s late, because the kernel refuses the internal service: " + refused[i].Message,
	}}
}
