package status

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// reportAddress adds a fault if this node cannot use its cluster address. It looks at the host only while no other
// member proves that the address works.
func reportAddress(status *api.NodeStatus, state cluster.State, a netip.Addr) {
	if slices.ContainsFunc(state.Members, func(m cluster.Member) bool { return !m.Local && m.Reachable && !m.BlockedHere }) {
		return
	}
	var f api.Fault
	if host.Lost(a) {
		f = lostAddress(a.String())
	} else if len(state.Members) == 1 && state.Waiting == "" { // it needs no connections
		return
	} else if e := host.OtherVRF(a); e != nil { // ip_nonlocal_bind has let the agent start
		f = reply.Fault(fault.NoAddress, "cluster.address "+e.Error())
		f.Remedy = e.Remedy()
	} else {
		return
	}
	status.Faults = append(status.Faults, f)
}

func lostAddress(address string) api.Fault {
	f := reply.Fault(fault.NoAddress, fmt.Sprintf("the host no longer has the address %s of cluster.address; DHCP may have changed it", address))
	f.Remedy = reply.RestoreAddress
	return f
}

// blameAddress makes a cluster address that does not work the reason for the lost contact. The faults that follow from
// it lose their remedies, which are about firewalls and stopped agents.
func (v view) blameAddress(list []api.Fault) []api.Fault {
	for _, m := range v.state.Members {
		if a, err := netip.ParseAddrPort(m.Address); err == nil && m.ID == v.state.Pair.Peer && v.state.Pair.PeerLacksAddress && !reply.HasFault(list, fault.NoAddress) {
			f := lostAddress(a.Addr().String())
			f.Nodes = []string{m.Name}
			list = append(list, f)
		}
	}
	i := slices.IndexFunc(list, func(f api.Fault) bool {
		return f.Code == string(fault.NoAddress) && (v.state.Pair.Peer != "" || slices.Contains(f.Nodes, v.node))
	})
	if i < 0 {
		return list
	}
	cause := list[i]
	list = slices.DeleteFunc(list, func(f api.Fault) bool {
		return f.Code == string(fault.NotJoined) || f.Code == string(fault.PortBlocked) || f.Code == string(fault.NoDatagrams)
	})
	for i, f := range list {
		switch fault.Code(f.Code) {
		case fault.CutOff, fault.NoMajority, fault.Election, fault.Unreachable, fault.BeaconPath, fault.ServesAlone:
			if list[i].Remedy = ""; f.Severity == api.Outage {
				list[i].Reason, list[i].Remedy = sentence(cause), cause.Remedy
			}
		}
	}
	return list
}
