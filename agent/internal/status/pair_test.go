package status

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
)

// paired makes d1 half of a pair with d2.
func (v view) paired(p cluster.PairState) view {
	p.Wanted, p.Peer, p.PeerName = true, "d2", "d2"
	v.state.Pair = p
	for i, m := range v.state.Members {
		if m.Local {
			reportPair(&v.nodes[i], v.state, false)
		}
	}
	return v
}

func TestPair(t *testing.T) {
	const healthy = "lb: d1 has been serving for 4 min: succeeded d9, whose lease ended"
	broken := []cluster.PairPath{{Name: "cluster port"}, {Name: "link eth0", Problem: "silent"}}
	oneKey := cast("d1", "d2")
	oneKey.state.Pair = cluster.PairState{Wanted: true, Obstacle: "cluster.pair has no effect"}
	reportPair(&oneKey.nodes[0], oneKey.state, false)
	outdated := cast("d2", "d1").paired(cluster.PairState{PeerAlone: true, PeerServes: true, HearsPeer: true, HeardByPeer: true})
	outdated.nodes[0].Pair = &api.PairStatus{}
	for name, tt := range map[string]struct {
		view
		want string
	}{
		"healthy": {cast("d1", "d2").paired(cluster.PairState{HearsPeer: true}), healthy},
		"no gateway": {cast("d1", "d2").paired(cluster.PairState{HearsPeer: true, NoGateway: true}), healthy + `
note: d1: no VIP interface has a default gateway: a takeover is slower, and the heartbeats lack a path; add a default route, if the network has a router`},
		"one path": {cast("d1", "d2").paired(cluster.PairState{HearsPeer: true, Paths: broken}), healthy + `
attention: d1: heartbeat path link eth0: silent; repair it, or let the heartbeats pass: UDP to cluster.port, and frames of EtherType 0x88B5`},
		"no way through a router": {cast("d1", "d2").paired(cluster.PairState{HearsPeer: true, Paths: []cluster.PairPath{{Name: "router", Problem: "silent", Gateway: true}}}), healthy + `
note: d1: heartbeat path router: silent; if you can, let the gateway route UDP to cluster.port between the two directors. If it does not even answer, a failover takes seconds`},
		"just begun": {cast("d1", "d2").paired(cluster.PairState{Starting: true, Paths: broken}), healthy + `
note: d1: the heartbeats have just begun, and not all paths have been heard yet`},
		"one key": {oneKey, healthy + `
attention: cluster.pair has no effect; set cluster.pair on two directors, or on none, and restart their agents
note: not highly available: with two voting nodes the loss of either ends changes and failover; add a director or a witness, or set cluster.pair on two directors`},
		"alone": {cast("d1", "d2").lose("d2").paired(cluster.PairState{Alone: true, Paths: broken}), `lb: d1 serves alone: d2 does not answer on any path
attention: d1 serves alone: d2 does not answer on any path; changes are refused; start the agent on d2, or repair the network; if d2 is off and a change cannot wait, run on d1: ipvs-ha recover --dead d2
attention: d2: cannot be reached; start the agent there, or repair the network`},
		"an unheard standby": {
			cast("d2", "d1").lose("d2").headless().paired(cluster.PairState{PeerAlone: true, PeerServes: true, HearsPeer: true}),
			`lb: d2 serves alone: d1 hears d2, but is not heard by it
attention: d2 serves alone: d1 hears d2, but is not heard by it; changes are refused; repair the network from d1 to d2
attention: d2: cannot be reached, but its heartbeats are heard; repair the network, or open cluster.port`,
		},
		"the rest of the peer's lease": {
			cast("d2", "d1").lose("d2").headless().paired(cluster.PairState{PeerServes: true, HearsPeer: true}),
			`lb: d2 serves: its heartbeats say so; no status report in time
attention: d2: cannot be reached, but its heartbeats are heard; repair the network, or open cluster.port`,
		},
		"a report is newer than a beacon": {outdated, "lb: d2 has been serving for 4 min: succeeded d9, whose lease ended"},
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
