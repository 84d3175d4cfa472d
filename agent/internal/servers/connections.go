package servers

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/peers"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// countTimeout is how long a director may take to count connections.
const countTimeout = 3 * time.Second

// Counts are the connections of a real server in one director's kernel.
type Counts struct {
	Ordinary api.Connections `json:"ordinary"` // in services that only the active director carries
	Spread   api.Connections `json:"spread"`   // in those that several directors may carry at once

	Groups map[slot.ID]api.Connections `json:"groups,omitempty"` // in those of groups with one owner
	Owns   slot.Set                    `json:"owns,omitempty"`   // the groups that this director owns
}

// of returns the connections in the services of a slot.
func (c Counts) of(id slot.ID) api.Connections {
	if id == slot.Default {
		return c.Ordinary
	}
	return c.Groups[id]
}

// Connections implements api.Agent. For the services of groups, it asks all directors, and counts on those that carry
// them. One that does not answer may still use the server, so that is an error, unless an operator has drained the
// director, or the others own all that matters.
func (i Inspector) Connections(ctx context.Context, t ipvs.Target) (c api.Connections, err error) {
	state := i.replica.State()
	table, slots := state.Table(), state.Slots()
	if len(table.Groups()) == 0 || !slices.ContainsFunc(table.Covered(t), table.Spread) {
		err = peers.AskActive(ctx, i.node, peers.Connections, t, &c)
		return c, err
	}
	var carried slot.Set
	var anycast bool
	for _, key := range table.Covered(t) {
		if key.FWMark != 0 {
			carried, anycast = carried|slots.Usable(), anycast || len(table.Anycast()) > 0
		} else {
			carried, anycast = carried|slot.Of(slots.Home(key.Addr)), anycast || table.AnycastOf(key.Addr) != nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	members := i.node.State()
	replies := peers.AskAll[Counts](ctx, i.node, peers.Directors(members), peers.OwnConnections, t)
	unowned := carried // any director may be the next to have these
	for n, r := range replies {
		if r.Err == nil {
			replies[n].Result.Owns = r.Result.Owns.With(slot.Default, r.ID == members.Active)
			unowned &^= replies[n].Result.Owns
		}
	}
	var open [slot.Count]uint64
	for _, r := range replies {
		if r.Err != nil && (!anycast && unowned == 0 || state.Director(r.Node).Drained && r.ID != members.Active) {
			continue
		}
		if r.Err != nil {
			return api.Connections{}, api.NewProblem(api.Refused, fmt.Sprintf("%[1]s may still use the server: %[2]v; if %[1]s is out of service, run: ipvs-ha drain %[1]s", r.Node, r.Err))
		}
		counted := carried & (r.Result.Owns | unowned)
		if counted == 0 && !anycast {
			continue
		}
		receiving := r.Result.Spread.Receiving
		for id := range counted.All() {
			open[id], receiving = max(open[id], r.Result.of(id).Open), receiving+r.Result.of(id).Receiving
		}
		c.Open = peers.AddConnections(c.Open, r.Result.Spread.Open, !table.Sync().Disabled)
		if c.Node == "" || receiving > c.Receiving {
			c.Node, c.Receiving = r.Node, receiving
		}
	}
	if c.Node == "" {
		return c, api.NewProblem(api.Refused, "no director answers; see: ipvs-ha status")
	}
	for _, n := range open {
		c.Open += n
	}
	return c, nil
}
