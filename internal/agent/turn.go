package agent

import (
	"context"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// turnDirector implements turns.Director.
type turnDirector struct {
	*replica.Replica
	agent *Agent
	name  string
}

func (d turnDirector) Drain() (drained bool, order uint64) {
	state := d.State()
	return state.Director(d.name).Drained, state.DrainOrder(d.name)
}

func (d turnDirector) Healthy() bool { return onlyDrained(d.agent.reporter.Own()) }

// onlyDrained reports whether nothing but its drain, and being a replica, keeps a director from owning any group.
func onlyDrained(own api.NodeStatus) bool {
	shares := []api.NodeStatus{own}
	for _, g := range own.Groups {
		if g.OneOwner {
			shares = append(shares, own.For(g.Name))
		}
	}
	return !slices.ContainsFunc(shares, func(n api.NodeStatus) bool {
		planned := 1 // the drain
		if n.Primary == api.PrimaryNo {
			planned++
		}
		return len(n.Obstacles) > planned
	})
}

func (d turnDirector) Undrain(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, api.DefaultTimeout)
	defer cancel()
	request := fsm.Configure{{Node: d.name, Drained: new(bool)}}
	if _, _, err := d.Propose(ctx, fsm.Command{V: fsm.Version, ID: api.NewID(), By: d.name, Request: request}); err != nil {
		return err
	}
	d.agent.events.Add(api.Event{Kind: api.EventUndrained, Cause: d.name + " has undrained itself: ipvs-ha turn, which drained it, no longer runs"})
	return nil
}
