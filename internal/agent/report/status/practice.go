package status

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// practice replaces the impact and the title of an agent that keeps its table in memory.
const practice = "practice agent; it serves no traffic"

// wordPractice words the outages of a practice agent as what its user has asked for. They keep their severity, so that a
// monitor that asks this agent by mistake never sees a working cluster. The note that asks for a second director is dropped.
func (r *review) wordPractice() {
	if len(r.nodes) != 1 || !r.nodes[0].Practice {
		return
	}

	r.faults = slices.DeleteFunc(r.faults, func(f api.Fault) bool { return f.Code == string(fault.OneDirector) })
	for i := range r.faults {
		if f := &r.faults[i]; f.Severity == api.Outage {
			f.Impact, f.Reason, f.Remedy = practice, "the table is only in memory, so you can try any change", ""
		}
	}
}
