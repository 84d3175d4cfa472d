package status

import (
	"cmp"
	"context"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// primaryFaults returns faults if the VIPs follow a primary, and there is not exactly one that may serve.
func (v view) primaryFaults(serving *api.Serving) (list []api.Fault) {
	var passing []string
	for _, n := range v.nodes {
		if n.Primary == api.PrimaryYes {
			passing = append(passing, n.Name)
		}
	}
	if len(passing) > 1 {
		f := reply.Fault(fault.TwoPrimaries, "more than one director is the primary; only one of them has the VIPs")
		f.Nodes = passing
		list = append(list, f)
	}

	if serving != nil || v.undecided() {
		return list
	}
	return append(v.noPrimary(), list...)
}

// noPrimary returns an outage if primary checks bar all directors that answer.
func (v view) noPrimary() []api.Fault {
	var barred []api.Fault
	var doubt *api.Fault
	who := "no director"
	for _, n := range v.nodes {
		switch {
		case n.Barred() && len(n.Obstacles) > 0:
			barred = join(barred, api.Fault{Nodes: []string{n.Name}, Message: n.Obstacles[0]})
			doubt = cmp.Or(doubt, n.Doubt())
		case n.Primary == api.PrimaryYes:
			return nil
		case n.Role == api.RoleDirector && n.State == api.StateUnreachable:
			who = "no reachable director"
		}
	}
	if len(barred) == 0 {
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

	causes := " (" + shorten.Join(barred, "; ", api.Fault.Cause) + ")"
	f := reply.Fault(fault.NoPrimary, who+" is the primary"+causes)
	if doubt != nil {
		f.Message = who + " is known to be the true primary" + causes
		f.Remedy = doubt.Remedy
	}
	f.Severity, f.Blocks = api.Outage, true
	return []api.Fault{f}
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
