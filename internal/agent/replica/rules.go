package replica

import (
	"context"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// checkRules refuses a request that outgrows the directors' rules, and warns of one that takes the members' own ports.
// A restore or a whole rollback brings back a table that was accepted once, so its warnings block nothing.
func (r *Replica) checkRules(ctx context.Context, c fsm.Command, before, after ipvs.Table) ([]api.Warning, error) {
	_, edits := c.Request.(fsm.Edit)
	_, replaces := c.Request.(fsm.Replace)
	_, undoes := c.Request.(fsm.Rollback)
	strict := edits || replaces || undoes && len(c.Only) > 0
	r.tallying.Lock()
	list, grows := impact.OfSize(&r.tally, before, after)
	r.tallying.Unlock()
	if grows && strict {
		return nil, api.NewProblem(api.Refused, "nothing was changed: "+list[0].Message)
	}
	if !impact.MayTakePorts(before, after, r.ownPorts(nil)) {
		return list, nil
	}
	var reports []api.NodeStatus
	if r.tracks != nil {
		ctx, cancel := context.WithTimeout(ctx, askLimit(ctx))
		defer cancel()
		reports = r.tracks.AskStatus(ctx)
	}
	return append(list, impact.OfOwnPorts(before, after, r.ownPorts(reports), strict)...), nil
}

// ownPorts returns the ports of all members. The API of one without a report is taken to have the port of this node's.
func (r *Replica) ownPorts(reports []api.NodeStatus) (ports []impact.OwnPort) {
	for _, m := range r.node.State().Members {
		add := func(name string, at netip.AddrPort, udp bool) {
			if at.IsValid() && at.Port() != 0 {
				ports = append(ports, impact.OwnPort{At: at, UDP: udp, Name: "the " + name + " port of " + m.Name})
			}
		}
		at, _ := netip.ParseAddrPort(m.Address)
		remote := netip.AddrPortFrom(at.Addr(), r.api.Port())
		if m.Local && !r.api.Addr().IsUnspecified() {
			remote = r.api
		}
		for _, n := range reports {
			if n.Address == m.Address && n.State != api.StateUnreachable {
				remote, _ = netip.ParseAddrPort(n.API)
			}
		}
		add("cluster", at, true)
		add("gossip", netip.AddrPortFrom(at.Addr(), r.gossipPort), true)
		add("API", remote, false)
	}
	return ports
}
