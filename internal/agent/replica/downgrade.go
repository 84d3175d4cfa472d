package replica

import (
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

// isNew reports whether the cluster has nothing that an older release could return to.
func isNew(s fsm.State) bool { return s.Revision() == 0 || onlyInitialized(s) }

// endsWayBack reports whether c is the first command after s that the previous release cannot read.
func (r *Replica) endsWayBack(s fsm.State, c fsm.Command) bool {
	return s.Level() <= r.previousLevel && r.previousLevel < c.Level() && !isNew(s)
}

// NoDowngrade warns if c rules out a downgrade.
func (r *Replica) NoDowngrade(c fsm.Command) []api.Warning {
	if !r.endsWayBack(r.machine.State(), c) {
		return nil
	}

	message := "this change raises the cluster's feature level, which rules out a downgrade to " + release.Previous + " or older, even if you undo the change"
	return []api.Warning{{Code: impact.NoDowngrade, Message: message}}
}

// recordRise tells that this node has raised the level of before for c, if that rules out a downgrade.
func (r *Replica) recordRise(before fsm.State, c fsm.Command) {
	if r.events == nil || !r.endsWayBack(before, c) {
		return
	}

	change := "a change"
	if c.By != "" {
		change += " by " + c.By
	}
	cause := fmt.Sprintf("%s has raised the cluster's feature level to %d, which rules out a downgrade to %s or older", change, c.Level(), release.Previous)
	r.events.Add(api.Event{Kind: events.LevelRaised, Cause: cause, By: c.By})
}
