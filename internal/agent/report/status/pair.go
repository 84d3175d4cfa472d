package status

import (
	"fmt"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// reportPair adds this node's half of a pair, and its faults, to the status of this node. A cloud passes only IP.
// worked gathers the names of the paths that have worked at any call.
func reportPair(status *api.NodeStatus, state cluster.State, cloud bool, worked *sync.Map) {
	p := state.Pair
	if p.Obstacle != "" {
		f := reply.Fault(fault.PairKey, p.Obstacle)
		if voters, _ := (view{state: state}).quorum(); p.Peer != "" || voters > 2 { // on the way to or from three nodes
			f.Severity, f.Remedy = api.Note, "finish the change of members, or restore cluster.pair as it was"
		}
		status.Faults = append(status.Faults, f)
	}
	if p.ChangesObstacle != "" {
		f := reply.Fault(fault.PairKey, p.ChangesObstacle)
		f.Severity, f.Remedy = api.Note, "both directors need cluster.pair and this key; after changing the key, run there: ipvs-ha reload"
		status.Faults = append(status.Faults, f)
	}
	if p.Peer == "" {
		return
	}
	status.Pair = &api.PairStatus{
		Peer: p.PeerName, Alone: p.Alone, PeerAlone: p.PeerAlone, HearsPeer: p.HearsPeer, HeardByPeer: p.HeardByPeer, Paths: []api.BeaconPath{},
		ChangesAlone: p.ChangesAlone, Outdated: p.Outdated,
	}
	markAlone(status.Serving, state)
	if p.NoGateway && !reply.HasFault(status.Faults, fault.VIPLink) {
		status.Faults = append(status.Faults, noGateway(p))
	}
	if p.Starting && slices.ContainsFunc(p.Paths, func(path cluster.PairPath) bool { return path.Problem != "" }) {
		f := reply.Fault(fault.BeaconPath, "the heartbeats have just begun, and not all paths have been heard yet")
		f.Severity, f.Remedy = api.Note, ""
		status.Faults = append(status.Faults, f)
	}
	oneWorks := slices.ContainsFunc(p.Paths, func(path cluster.PairPath) bool { return path.Problem == "" })
	for _, path := range p.Paths {
		_, hasWorked := worked.Load(path.Name)
		if path.Problem == "" && !hasWorked {
			worked.Store(path.Name, nil)
		}
		status.Pair.Paths = append(status.Pair.Paths, api.BeaconPath{Name: path.Name, Problem: path.Problem})
		if path.Problem != "" && !p.Starting && !p.Rival && (p.HearsPeer || reply.PeerAnswers(state)) { // no path reaches a peer that is down
			f := reply.Fault(fault.BeaconPath, path.Problem)
			f.Object = "heartbeat path " + path.Name
			switch {
			case path.Gateway: // many healthy networks lack it, such as a separate cluster network
				f.Severity, f.Remedy = api.Note, "if you can, let the gateway route UDP to "+reply.ClusterPort(state)+" between the two directors. If it does not even answer, a failover takes seconds"
			case !path.Link:
				f.Remedy = "repair it, or allow UDP to " + reply.ClusterPort(state) + " between the two directors"
			case cloud:
				f.Severity, f.Remedy = api.Note, "most clouds lack this path, so prefer a witness to a pair"
			case oneWorks && !hasWorked:
				f.Message += "; it has not worked since the agent started"
				f.Severity, f.Remedy = api.Note, "if you can, let frames of EtherType 0x88B5 pass; port security drops them"
			default:
				f.Remedy = "repair it, or let frames of EtherType 0x88B5 pass"
			}
			status.Faults = append(status.Faults, f)
		}
	}
}

// markAlone notes in s, which may be nil, that this half of a pair serves without a majority.
func markAlone(s *api.Serving, state cluster.State) {
	if s != nil && state.Pair.Alone {
		lone := view{state: state}.lone()
		*s = api.Serving{Node: s.Node, Seconds: s.Seconds, Alone: true, Cause: lone.Why, Changes: lone.Changes}
	}
}

// peerServing returns the other half of a pair, if its beacons say that it serves.
func (v view) peerServing() *api.Serving {
	p := v.state.Pair
	switch {
	case p.Alone || !p.PeerServes:
		return nil
	case p.PeerAlone:
		lone := v.lone()
		return &api.Serving{Node: p.PeerName, Alone: true, Cause: lone.Why, Changes: lone.Changes}
	}
	return &api.Serving{Node: p.PeerName, Cause: "its heartbeats say so; no status report in time"}
}

// lone returns who serves alone and why, or nil.
func (v view) lone() *reply.Lone {
	lone, peer := reply.Alone(v.state), v.state.Pair.PeerName
	switch {
	case lone == nil:
	case v.state.Pair.Rival:
		lone.Why = "each director has become a cluster of its own"
	case v.state.Pair.Occupied:
		lone.Why = fmt.Sprintf("%s does not understand the heartbeats of %s, and leaves it the VIPs that it has", v.node, peer)
		lone.Remedy = matchOwner(v.node, peer)
		if !v.state.Pair.RejectsBeacons {
			lone.Remedy += "; if they are the same, open " + reply.ClusterPort(v.state) + " there"
		}
	case v.rejectsPeer() && !v.state.Pair.HearsPeer:
		lone.Why, lone.Remedy = peer+" runs but is rejected", matchOwner(peer, v.node)
	}
	return lone
}

// matchOwner returns the remedy for two directors that do not understand each other. It leaves the owner running.
func matchOwner(standby, owner string) string {
	return fmt.Sprintf("give %[1]s the cluster.name and the secret with which the agent on %[2]s runs, and restart the agent on %[1]s", standby, owner)
}

// rejectsPeer reports whether the other half of a pair runs, but is not accepted.
func (v view) rejectsPeer() bool {
	return slices.ContainsFunc(v.state.Members, func(m cluster.Member) bool { return m.ID == v.state.Pair.Peer && v.rejection(m) != "" })
}

// aloneFaults returns a fault if one half of a pair serves alone.
func (v view) aloneFaults() []api.Fault {
	lone := v.lone()
	if lone == nil && v.state.Pair.ChangesAlone { // for example, the replica of a database
		f := reply.Fault(fault.ServesAlone, v.node+" is alone; "+reply.OneDisk(v.state.Pair))
		f.Severity, f.Remedy = api.Note, ""
		return []api.Fault{f}
	}
	over := func(n api.NodeStatus) bool { return n.Name == lone.Node && n.Pair != nil && !n.Pair.Alone } // newer than its beacon
	if lone == nil || v.state.Pair.Rival || slices.ContainsFunc(v.nodes, over) {
		return nil
	}
	f := reply.Fault(fault.ServesAlone, fmt.Sprintf("%s; %s", lone, lone.Changes))
	var others []string
	for _, g := range v.state.Groups {
		if g.Alone && g.OwnerName == lone.Other {
			others = append(others, g.Name)
		}
	}
	if f.Remedy = lone.Remedy; len(others) > 0 {
		f.Message = fmt.Sprintf("%s; %s serves %s alone; %s", lone, lone.Other, api.GroupsText(others), lone.Changes)
	}
	planned := func(n api.NodeStatus) bool { // it is down, or has just come back
		return n.Name == lone.Other && n.Drained && (!v.state.Pair.HearsPeer || n.Stage == api.StageStarting)
	}
	if !v.rejectsPeer() && !v.state.Pair.Outdated && v.state.Recovery == "" && len(others) == 0 && slices.ContainsFunc(v.nodes, planned) {
		f.Severity, f.Remedy = api.Note, "" // the note about the drain has it
	}
	return []api.Fault{f}
}

// noGateway returns the note of a director without a gateway. Its remedy names the key only while that is not set.
func noGateway(p cluster.PairState) api.Fault {
	const lacks, addRoute = "no VIP interface has a default gateway", "add a default route, if the network has a router"
	const slower = ": a takeover is slower, and the heartbeats lack a path"
	f := reply.Fault(fault.NoGateway, lacks+slower)
	switch {
	case p.StandIn != "":
		f.Message, f.Remedy = lacks+": the neighbour "+p.StandIn+" answers in its place, but the heartbeats lack a path", addRoute
	case p.AsksNeighbors:
		f.Message = lacks + ", and no neighbour answers in its place" + slower
		f.Remedy = addRoute + "; otherwise, after each boot, ping a host on that network that is always on. That helps only if the VIP interface has an address of its own, and is not a bridge, macvlan or ipvlan"
	default:
		f.Remedy = addRoute + "; otherwise cluster.ask_neighbors: true makes a takeover faster, but lets both serve sooner if they lose contact"
	}
	return f
}
