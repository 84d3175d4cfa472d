package status

import (
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// paired makes d1 half of a pair with d2.
func (v view) paired(p cluster.PairState) view {
	p.Wanted, p.Peer, p.PeerName = true, "d2", "d2"
	v.state.Pair = p
	for i, m := range v.state.Members {
		if m.Local {
			v.state.Members[i].Address = "10.9.0.11:7400"
			reportPair(&v.nodes[i], v.state, false, new(sync.Map))
		}
	}
	return v
}

func TestPair(t *testing.T) {
	const healthy = "lb: d1 has been serving for 4 min"
	broken := []cluster.PairPath{{Name: "cluster port"}, {Name: "link eth0", Problem: "silent", Link: true}}
	oneKey := cast("d1", "d2")
	oneKey.state.Pair = cluster.PairState{Wanted: true, Obstacle: "cluster.pair has no effect"}
	reportPair(&oneKey.nodes[0], oneKey.state, false, new(sync.Map))
	outdated := cast("d2", "d1").paired(cluster.PairState{PeerAlone: true, PeerServes: true, HearsPeer: true, HeardByPeer: true})
	outdated.nodes[0].Pair = &api.PairStatus{}
	for name, tt := range map[string]struct {
		view
		want string
	}{
		"healthy": {cast("d1", "d2").paired(cluster.PairState{HearsPeer: true}), healthy},
		"no gateway": {cast("d1", "d2").paired(cluster.PairState{HearsPeer: true, NoGateway: true}), healthy + `
note: d1: no VIP interface has a default gateway: a takeover is slower, and the heartbeats lack a path; add a default route, if the network has a router; otherwise cluster.ask_neighbors: true makes a takeover faster, but lets both serve sooner if they lose contact`},
		"no neighbour": {cast("d1", "d2").paired(cluster.PairState{HearsPeer: true, NoGateway: true, AsksNeighbors: true}), healthy + `
note: d1: no VIP interface has a default gateway, and no neighbour answers in its place: a takeover is slower, and the heartbeats lack a path; add a default route, if the network has a router; otherwise, after each boot, ping a host on that network that is always on. That helps only if the VIP interface has an address of its own, and is not a bridge, macvlan or ipvlan`},
		"a stand-in": {cast("d1", "d2").paired(cluster.PairState{HearsPeer: true, NoGateway: true, AsksNeighbors: true, StandIn: "192.0.2.50"}), healthy + `
note: d1: no VIP interface has a default gateway: the neighbour 192.0.2.50 answers in its place, but the heartbeats lack a path; add a default route, if the network has a router`},
		"one path": {cast("d1", "d2").paired(cluster.PairState{HearsPeer: true, Paths: broken}), healthy + `
note: d1: heartbeat path link eth0: silent; it has not worked since the agent started; if you can, let frames of EtherType 0x88B5 pass; port security drops them`},
		"no way through a router": {cast("d1", "d2").paired(cluster.PairState{HearsPeer: true, Paths: []cluster.PairPath{{Name: "router", Problem: "silent", Gateway: true}}}), healthy + `
note: d1: heartbeat path router: silent; if you can, let the gateway route UDP to port 7400 between the two directors. If it does not even answer, a failover takes seconds`},
		"just begun": {cast("d1", "d2").paired(cluster.PairState{Starting: true, Paths: broken}), healthy + `
note: d1: the heartbeats have just begun, and not all paths have been heard yet`},
		"one key": {oneKey, healthy + `
attention: not highly available: the two directors are no pair, so losing either host stops the VIPs; set cluster.pair: true on both directors and restart their agents, or add a witness
attention: cluster.pair has no effect; set cluster.pair on two directors, or on none, and restart their agents`},
		"alone": {cast("d1", "d2").lose("d2").paired(cluster.PairState{Alone: true, Paths: broken}), `lb: d1 serves alone: d2 does not answer on any path
attention: d1 serves alone: d2 does not answer on any path; changes are refused; start the agent on d2, or repair the network; if d2 is off and a change cannot wait, run on d1: ipvs-ha recover --dead d2
attention: d2: cannot be reached; start the agent there, or repair the network`},
		"an unheard standby": {
			cast("d2", "d1").lose("d2").headless().paired(cluster.PairState{PeerAlone: true, PeerServes: true, HearsPeer: true}),
			`lb: d2 serves alone: d1 hears d2, but is not heard by it
attention: d2 serves alone: d1 hears d2, but is not heard by it; changes are refused; repair the network from d1 to d2
attention: d2: cannot be reached, but its heartbeats are heard; repair the network, or open port 7400, TCP and UDP`,
		},
		"an owner that is not understood": {
			cast("d2", "d1").lose("d2").headless().paired(cluster.PairState{PeerAlone: true, PeerServes: true, Occupied: true}),
			`lb: d2 serves alone: d1 does not understand the heartbeats of d2, and leaves it the VIPs that it has
attention: d2 serves alone: d1 does not understand the heartbeats of d2, and leaves it the VIPs that it has; changes are refused; give d1 the cluster.name and the secret with which the agent on d2 runs, and restart the agent on d1; if they are the same, open port 7400 there
attention: d2: runs, but d1 rejects it: its heartbeats reach this host, but are blocked here, or are those of another cluster or release; compare cluster.name and cluster.secret_file on both nodes`,
		},
		"the rest of the peer's lease": {
			cast("d2", "d1").lose("d2").headless().paired(cluster.PairState{PeerServes: true, HearsPeer: true}),
			`lb: d2 serves: its heartbeats say so; no status report in time
attention: d2: cannot be reached, but its heartbeats are heard; repair the network, or open port 7400, TCP and UDP`,
		},
		"a report is newer than a beacon": {outdated, "lb: d2 has been serving for 4 min"},
		"nobody": {
			cast("d2", "d1").lose("d2").headless().paired(cluster.PairState{}),
			"lb: NOBODY SERVES as far as this node can see: d2 cannot be reached, and is not heard serving; d1 has not taken over; " +
				"check again in a moment; then repair the faults of d1, or start the other agent",
		},
	} {
		if diff := cmp.Diff(tt.want, told(tt.view, 1)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestOnlyALinkThatNeverWorkedIsANote(t *testing.T) {
	var worked sync.Map
	for i, step := range []struct {
		port, link string // their problems
		want       []api.Severity
	}{
		{"silent", "silent", []api.Severity{api.Attention, api.Attention}},
		{"", "silent", []api.Severity{api.Note}},
		{"", "", nil},
		{"", "silent", []api.Severity{api.Attention}},
	} {
		var n api.NodeStatus
		paths := []cluster.PairPath{{Name: "cluster port", Problem: step.port}, {Name: "link eth0", Problem: step.link, Link: true}}
		reportPair(&n, cluster.State{Pair: cluster.PairState{Peer: "d2", HearsPeer: true, Paths: paths}}, false, &worked)
		var got []api.Severity
		for _, f := range n.Faults {
			got = append(got, f.Severity)
		}
		if !cmp.Equal(got, step.want) {
			t.Errorf("step %d: got %v, want %v", i, got, step.want)
		}
	}
}
