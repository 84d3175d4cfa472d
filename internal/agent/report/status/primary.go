package status

import (
	"context"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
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
	for _, n := range v.nodes {
		if v.named() && n.State == api.StateStandby && n.Group(v.group).Share == nil { // it does not know the group, and may well be its primary
			f := reply.Fault(fault.CatchingUp, "the agent has not caught up with the leader, and no other director is the primary")
			f.Nodes, f.Severity, f.Blocks = []string{n.Name}, api.Outage, true
			f.Remedy = "if this lasts, repair the network between NODE and the leader; promote nothing while NODE may be the primary"
			return []api.Fault{f}
		}
	}
	f := reply.Fault(fault.NoPrimary, message+" ("+shorten.Join(barred, "; ", api.Fault.Cause)+")")
	f.Severity, f.Blocks = api.Outage, true
	return []api.Fault{f}
}

// Contested asks the directors that are reachable, and returns api.NodeStatus.Contested of the one with that id.
func Contested(ctx context.Context, ask func(context.Context, cluster.Member) api.NodeStatus, directors []cluster.Member, id string) string {
	list := AskReachable(ctx, ask, directors)
	if i := slices.IndexFunc(directors, func(m cluster.Member) bool { return m.ID == id }); i >= 0 {
		return list[i].Contested(list)
	}
	return ""
}

// AskReachable returns a report for each director, which is empty for one that is not reachable.
func AskReachable(ctx context.Context, ask func(context.Context, cluster.Member) api.NodeStatus, directors []cluster.Member) []api.NodeStatus {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	list := make([]api.NodeStatus, len(directors))
	var wg sync.WaitGroup
	for i, m := range directors {
		if m.Reachable {
			wg.Go(func() { list[i] = ask(ctx, m) })
		}
	}
	wg.Wait()
	return list
}
