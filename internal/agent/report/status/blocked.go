package status

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// apartNodes returns a fault if members that both answer this node do not reach each other.
func (v view) apartNodes() []api.Fault {
	apart := v.state.Apart
	if len(apart) == 0 {
		return nil
	}

	message := fmt.Sprintf("%s and %s do not reach each other", apart[0][0], apart[0][1])
	if len(apart) > 1 {
		message += fmt.Sprintf(" (and %d more)", len(apart)-1)
	}
	return []api.Fault{reply.Fault(fault.Apart, message+", so the loss of another node may stop traffic")}
}

// blockedPorts returns a fault for each node whose cluster port is blocked in one direction.
func (v view) blockedPorts() (list []api.Fault) {
	add := func(to cluster.Member, from ...string) {
		f := reply.Fault(fault.PortBlocked, fmt.Sprintf("connections from %s to %s are blocked, but the other direction works", strings.Join(from, ", "), to.Address))
		if a, err := netip.ParseAddrPort(to.Address); err == nil {
			f.Remedy = fmt.Sprintf("on %s, allow incoming TCP and UDP to port %d", to.Name, a.Port())
			if v.gossipPort != 0 {
				f.Remedy += fmt.Sprintf(" and port %d", v.gossipPort)
			}
		}
		f.Nodes = []string{to.Name}
		list = append(list, f)
	}
	var self cluster.Member
	var shutOut []string
	for _, m := range v.state.Members {
		switch {
		case m.Local:
			self = m
		case m.Blocked:
			add(m, v.node)
		case m.BlockedHere:
			shutOut = append(shutOut, m.Name)
		}
	}
	if self.Local && len(shutOut) > 0 {
		add(self, shutOut...)
	}
	return list
}
