package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// History implements api.Agent.
func (r *Replica) History(ctx context.Context) ([]api.Revision, error) {
	state, err := r.readBriefly(ctx)
	if err != nil {
		return nil, err
	}
	var list []api.Revision
	history := state.History()
	vips := r.vips.of(history)
	for i, h := range history {
		one := api.Revision{Revision: h.Number, Time: h.Time, By: h.By, Node: h.Node, Message: h.Message, Confirm: h.Confirm, VIPs: vips[i]}
		if h.Difference != (ipvs.Difference{}) {
			one.Difference = &h.Difference
		}
		list = append(list, one)
	}
	return list, nil
}

// RevisionChange implements api.Agent.
func (r *Replica) RevisionChange(ctx context.Context, revision uint64) (api.TableChange, error) {
	state, err := r.readBriefly(ctx)
	if err != nil {
		return api.TableChange{}, err
	}
	history := state.History()
	at := slices.IndexFunc(history, func(h *fsm.Revision) bool { return h.Number == revision })
	switch {
	case at < 0:
		return api.TableChange{}, api.NewProblem(api.NotFound, fmt.Sprintf("revision %d is not in the history", revision))
	case at == 0:
		return api.TableChange{}, api.NewProblem(api.NotFound, fmt.Sprintf("revision %d is the oldest in the history: the table before it was not kept", revision))
	}
	return api.ChangeBetween(history[at-1].Table, history[at].Table), nil
}

// Confirm implements api.Agent.
func (r *Replica) Confirm(ctx context.Context, revision uint64) error {
	_, _, err := r.Propose(ctx, fsm.Command{ID: api.NewID(), Request: fsm.Confirm(revision)})
	return err
}

// withOrigin annotates a change with the details that the history shows. As long as any member might not support
// the history, the cluster keeps none, and a change that does not need it stays as it is.
func (r *Replica) withOrigin(c fsm.Command, message string) fsm.Command {
	origin := c
	origin.Time, origin.Node, origin.Message = time.Now().UTC().Truncate(time.Millisecond), r.name, message
	level, members := origin.Level(), r.node.State().Members // none right after startup
	if c.Level() < level && r.machine.State().Level() < level && (len(members) == 0 || len(tooOld(members, level)) > 0) {
		return c
	}
	return origin
}
