package members

import (
	"context"
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/director/primacy"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// liftTime is how long the cluster may take to notice that a bar has ended.
const liftTime = 5 * time.Second

// transferPrimary calls move, which gives a group to node. With force, it first lifts the bar of a stale primary.
func (ms *Manager) transferPrimary(ctx context.Context, group, node string, move func() error) error {
	if api.Forced(ctx) && node == "" {
		return api.NewProblem(api.Malformed, "force needs the director whose database is the true primary")
	}
	m, unknown := ms.director(node)
	if unknown != nil || !ms.replica.Tracks().Follows(group) {
		return move()
	}
	if !api.Forced(ctx) {
		err := move()
		if err == nil {
			return nil
		}
		if f := ms.ask(ctx, m).For(group).Doubt(); f != nil {
			return api.NewProblem(api.Refused, fmt.Sprintf("%s may not serve: %s; %s", m.Name, f.Message, f.Remedy))
		}
		return err
	}

	lifted, err := peers.Call[bool](ctx, ms.node, m.ID, peers.Trust, primacy.Trust{Group: group})
	if err != nil && !peers.IsUnknown(err) {
		return api.NewProblem(api.Refused, fmt.Sprintf("%s does not answer, so its bar stays: %v", m.Name, err))
	}
	if !lifted {
		return move()
	}

	// Without an owner, and in an anycast group, the director takes over by itself.
	for end := time.Now().Add(liftTime); ; {
		if n := ms.ask(ctx, m); n.For(group).Serving != nil || n.Group(group).State == api.GroupServing {
			return nil
		}
		if err != nil && (time.Now().After(end) || ctx.Err() != nil) {
			break
		}
		if err = move(); err == nil {
			return nil
		}
		notify.Sleep(ctx, drainPoll)
	}

	undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), reply.Margin/2)
	defer cancel()
	_, _ = peers.Call[bool](undo, ms.node, m.ID, peers.Trust, primacy.Trust{Group: group, Ends: true}) // it also ends by itself
	return err
}
