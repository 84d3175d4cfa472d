package servers

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/census"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// countTimeout is how long a director may take to count connections. A caller that polls must get to ask the
// successor of one that has lost its power.
const countTimeout = 3 * time.Second

// Connections implements api.Agent. For the services of groups, it asks all directors, and counts on those that carry
// them. It fails if one that may still use the server does not answer.
func (i Inspector) Connections(ctx context.Context, t ipvs.Target) (c api.Connections, err error) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	state := i.replica.State()
	table := state.Effective().Merged()
	if len(table.Groups()) == 0 || !slices.ContainsFunc(table.Covered(t), table.Spread) {
		err = peers.AskActive(ctx, i.node, peers.Connections, t, &c)
		return c, err
	}
	members := i.node.State()
	replies := peers.AskAll[census.Counts](ctx, i.node, peers.Directors(members), peers.OwnConnections, t)
	c, missing := census.Sum(state, members.Active, table.Covered(t), replies)
	switch {
	case missing != nil:
		return api.Connections{}, api.NewProblem(api.Refused, fmt.Sprintf("%[1]s may still use the server: %[2]v; if %[1]s is out of service, run: ipvs-ha drain %[1]s", missing.Node, missing.Err))
	case c.Node == "":
		return c, api.NewProblem(api.Refused, "no director answers; see: ipvs-ha status")
	}
	return c, nil
}
