package doctor

import (
	"context"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/unitgroup"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// groupingUnits names the tracked units that only group others, unless status does, which needs an agent and an active
// unit. A systemd that does not answer is the agent's to report, whose checks then have no result.
func (e *exam) groupingUnits(ctx context.Context) (l findings) {
	ctx, cancel := context.WithTimeout(ctx, agentTime)
	defer cancel()

	var units []string
	for _, t := range e.cfg.Track {
		if t.Unit != "" && !t.Invert {
			units = append(units, t.Unit)
		}
	}

	groups, _ := unitgroup.FindAll(ctx, units)
	for _, g := range groups {
		same := func(f api.Fault) bool { return f.Message == g.Message() }
		if e.status == nil || !slices.ContainsFunc(e.status.Faults, same) {
			l.add(fault.UnitGroups, "", "%s", g.Message()).Remedy = g.Remedy()
		}
	}
	return l
}
