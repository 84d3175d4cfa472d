package status

import (
	"context"
	"strings"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/peers"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/reply"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

// primaryFaults returns a fault if the VIPs follow a primary, and there is not exactly one.
func (v view) primaryFaults(serving *api.Serving) []api.Fault {
	var primaries []string
	var barred []api.Fault
	message := "no director is the primary"
	for _, n := range v.nodes {
		switch {
		case n.Primary == api.PrimaryYes:
			primaries = append(primaries, n.Name)
		case n.Barred() && len(n.Obstacles) > 0:
			barred = join(barred, api.Fault{Nodes: []string{n.Name}, Message: n.Obstacles[0]})
		case n.Role == api.RoleDirector && n.State == api.StateUnreachable:
			message = "no reachable director is the primary"
		}
	}
	if len(primaries) > 1 {
		f := reply.Fault(fault.TwoPrimaries, "more than one director is the primary; only one of them has the VIPs")
		f.Nodes = primaries
		return []api.Fault{f}
	}
	if len(primaries) == 1 || len(barred) == 0 || serving != nil || v.undecided() {
		return nil
	}
	var reasons []string
	for _, b := range barred {
		reasons = append(reasons, b.Cause())
	}
	f := reply.Fault(fault.NoPrimary, message+" ("+strings.Join(reasons, "; ")+")")
	f.Severity, f.Blocks = api.Outage, true
	return []api.Fault{f}
}

// Directors asks the directors for their status.
func (r *Reporter) Directors(ctx context.Context) []api.NodeStatus {
	members := peers.Directors(r.node.State())
	list := make([]api.NodeStatus, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() { list[i] = r.Member(ctx, m) })
	}
	wg.Wait()
	return list
}
