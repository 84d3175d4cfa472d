package replica

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// isNew reports whether the cluster has nothing that an older release could return to.
func isNew(s fsm.State) bool { return s.Revision() == 0 || onlyInitialized(s) }

// NoDowngrade warns if c is the first command that a release cannot read.
func (r *Replica) NoDowngrade(c fsm.Command) []api.Warning {
	s := r.machine.State()
	release := feature.RuledOut(s.Level(), c.Level())
	if release == "" || isNew(s) {
		return nil
	}

	message := "this change raises the cluster's feature level, which rules out a downgrade to " + release + " or older, even if you undo the change"
	return []api.Warning{{Code: impact.NoDowngrade, Message: message}}
}

// recordRise tells that this node has raised the level of before for c.
func (r *Replica) recordRise(before fsm.State, c fsm.Command) {
	if isNew(before) {
		return
	}

	release := feature.RuledOut(before.Level(), c.Level())
	if release == "" || r.events == nil {
		r.log.Info("the cluster begins to use the features of a higher level; this matters only for a downgrade", "level", c.Level())
		return
	}

	cause := fmt.Sprintf("%s has raised the cluster's feature level to %d, which rules out a downgrade to %s or older", reasonOfRise(c), c.Level(), release)
	r.events.Add(api.Event{Kind: events.LevelRaised, Cause: cause, By: c.By})
}

func reasonOfRise(c fsm.Command) string {
	if report, ok := c.Request.(fsm.Report); ok {
		return "the death of a drained or weightless real server (" + shorten.SomeOf(deadServers(report)) + ")"
	}
	if c.By != "" {
		return "a change by " + c.By
	}
	return "a change"
}

func deadServers(report fsm.Report) (dead []netip.AddrPort) {
	for _, verdict := range report.Services {
		for _, share := range verdict.Shares {
			if share.Dead {
				dead = append(dead, share.Address)
			}
		}
	}

	slices.SortFunc(dead, netip.AddrPort.Compare)
	return slices.Compact(dead)
}
