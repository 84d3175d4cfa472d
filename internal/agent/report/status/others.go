package status

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// reportCopies adds the copies of this node to its status, so that every member lists them.
func reportCopies(status *api.NodeStatus, state cluster.State) {
	for _, address := range state.Copies {
		status.Faults = append(status.Faults, reply.Fault(fault.Copied, fmt.Sprintf("%s runs with a copy of the data directory of %s", address, status.Name)))
	}
}

// rivals returns the directors outside the pair that are heard, and may have the same VIPs.
func (v view) rivals() []cluster.OtherDirector {
	return slices.DeleteFunc(slices.Clone(v.state.Pair.Others), func(o cluster.OtherDirector) bool { return !o.Conflict })
}

// rivalServing returns the director outside the pair to which this node leaves the VIPs, or nil.
func (v view) rivalServing() *api.Serving {
	for _, o := range v.rivals() {
		if o.Serves && o.Yields {
			return &api.Serving{Node: o.Name, Cause: v.node + " leaves the VIPs to it, although the two are not in one cluster"}
		}
	}
	if v.state.Pair.Rival { // the other half is no member
		return v.peerServing()
	}
	return nil
}

// otherClusters returns the faults of the directors that are not members, but may serve the same VIPs.
func (v view) otherClusters() (list []api.Fault) {
	pair, addresses := v.state.Pair, slices.Clone(v.state.OtherClusters)
	if pair.Rival {
		f := reply.Fault(fault.OtherCluster, fmt.Sprintf("%s and %s have each become a cluster of their own, and their tables may differ; one of them serves while they hear each other", v.node, pair.PeerName))
		f.Remedy = "choose one: compare ipvs-ha get on both; where you do not want the table, stop the agent, run ipvsadm -C, delete the data directory, and start the agent"
		list, addresses = append(list, f), nil
	}
	for _, o := range v.rivals() {
		isCopy := slices.ContainsFunc(v.state.Members, func(m cluster.Member) bool { return m.Local && m.ID == o.ID })
		if pair.Rival && o.ID == pair.Peer || isCopy && len(v.state.Copies) > 0 {
			continue
		}
		list = append(list, reply.Fault(fault.OtherCluster, o.Why))
		if a, err := netip.ParseAddrPort(o.Address); err == nil {
			addresses = slices.DeleteFunc(addresses, func(other string) bool { return other == a.Addr().String() })
		}
	}
	if len(addresses) > 0 {
		list = append(list, reply.Fault(fault.OtherCluster, fmt.Sprintf("another cluster of the same name runs at %s, and both may serve the VIPs", strings.Join(addresses, ", "))))
	}
	return list
}
