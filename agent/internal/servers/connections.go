package servers

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/peers"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// countTimeout is how long a director may take to count connections.
const countTimeout = 3 * time.Second

// Counts are the connections of a real server in one director's kernel.
type Counts struct {
	Ordinary api.Connections `json:"ordinary"` // in services that only the active director carries
	Spread   api.Connections `json:"spread"`   // in those that any director may carry
}

// Connections implements api.Agent. For the services of groups, it asks all directors. A director that does not answer
// may still use the server, so that is an error, unless an operator has drained the director.
func (i Inspector) Connections(ctx context.Context, t ipvs.Target) (c api.Connections, err error) {
	state := i.replica.State()
	table := state.Table()
	if len(table.Groups()) == 0 || !slices.ContainsFunc(table.Covered(t), table.Spread) {
		err = peers.AskActive(ctx, i.node, peers.Connections, t, &c)
		return c, err
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	members := i.node.State()
	var ordinary uint64
	for _, r := range peers.AskAll[Counts](ctx, i.node, peers.Directors(members), peers.OwnConnections, t) {
		if r.Err != nil && state.Director(r.Node).Drained && r.Node != members.ActiveName {
			continue
		}
		if r.Err != nil {
			return api.Connections{}, api.NewProblem(api.Refused, fmt.Sprintf("%[1]s may still use the server: %[2]v; if %[1]s is out of service, run: ipvs-ha drain %[1]s", r.Node, r.Err))
		}
		receiving := r.Result.Spread.Receiving
		if r.Node == members.ActiveName || members.Active == "" { // then any director may be the next
			ordinary, receiving = max(ordinary, r.Result.Ordinary.Open), receiving+r.Result.Ordinary.Receiving
		}
		c.Open = peers.AddConnections(c.Open, r.Result.Spread.Open, !table.Sync().Disabled)
		if c.Node == "" || receiving > c.Receiving {
			c.Node, c.Receiving = r.Node, receiving
		}
	}
	if c.Node == "" {
		return c, api.NewProblem(api.Refused, "no director answers; see: ipvs-ha status")
	}
	c.Open += ordinary
	return c, nil
}
