package replica

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// changeHistory remembers what each revision changed, because finding that out may visit all services.
type changeHistory struct {
	mu    sync.Mutex
	known map[revisionID]revisionChange
}

type revisionID struct {
	number uint64
	time   time.Time // a repair may bring another revision with the same number
}

type revisionChange struct {
	vips  *api.VIPChange
	lines *api.ChangeLines
}

// of returns the change of each revision in history.
func (v *changeHistory) of(history []*fsm.Revision) []revisionChange {
	v.mu.Lock()
	defer v.mu.Unlock()
	changes, known := make([]revisionChange, len(history)), map[revisionID]revisionChange{}
	for i := 1; i < len(history); i++ {
		id := revisionID{history[i].Number, history[i].Time}
		c, ok := v.known[id]
		if !ok {
			c.vips = impact.VIPs(tableBefore(history, i), history[i].Table)
			c.lines = impact.Lines(tableBefore(history, i), history[i].Table, c.vips)
		}
		changes[i], known[id] = c, c
	}
	v.known = known
	return changes
}

// tableBefore returns the table that a revision has changed. A restore puts the revisions of its backup before that of
// vip.initial, which only ever fills an empty table.
func tableBefore(history []*fsm.Revision, i int) ipvs.Table {
	if history[i].By == initialAuthor {
		return ipvs.Table{}
	}
	return history[i-1].Table
}

// History implements api.Agent.
func (r *Replica) History(ctx context.Context) ([]api.Revision, error) {
	state, err := r.readBriefly(ctx)
	if err != nil {
		return nil, err
	}
	var list []api.Revision
	history := state.History()
	changes := r.changes.of(history)
	for i, h := range history {
		one := api.Revision{Revision: h.Number, Time: h.Time, By: h.By, Node: h.Node, Message: h.Message, Confirm: h.Confirm, VIPs: changes[i].vips, Changes: changes[i].lines}
		if h.Difference != (ipvs.Difference{}) {
			one.Difference = &h.Difference
		}
		if h.By == initialAuthor {
			one.Difference = new(tableBefore(history, i).Difference(h.Table))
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
	return api.ChangeBetween(tableBefore(history, at), history[at].Table), nil
}

// Confirm implements api.Agent.
func (r *Replica) Confirm(ctx context.Context, revision uint64) error {
	_, _, err := r.Propose(ctx, fsm.Command{ID: api.NewID(), Request: fsm.Confirm(revision)})
	return err
}

// withOrigin annotates a change with the details that the history shows.
func (r *Replica) withOrigin(c fsm.Command, message string) fsm.Command {
	origin := c
	origin.Time, origin.Node, origin.Message = time.Now().UTC().Truncate(time.Millisecond), r.name, message

	// A retry must raise no level. To keep the level low, 0.1.0 has stored writes without an origin, and releases up
	// to 0.8.0 without their team. Neither is needed to recognize the retry.
	if s := r.machine.State(); s.Level() < origin.Level() && s.Answered(c.ID) {
		c.Team = nil
		return c
	}
	return origin
}
