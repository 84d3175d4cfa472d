package status

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// TestLostAddress checks that a node whose cluster address is gone, and the other half of its pair, name that cause.
func TestLostAddress(t *testing.T) {
	gone := netip.MustParseAddr("203.0.113.77")
	members := []cluster.Member{
		{ID: "1", Name: "d1", Address: "203.0.113.77:7400", Local: true, Reachable: true, Voter: true},
		{ID: "2", Name: "d2", Address: "203.0.113.77:7400", Voter: true},
	}
	pair := cluster.PairState{Peer: "2", PeerName: "d2", Alone: true, HearsPeer: true, HeardByPeer: true}
	own, peer := pair, pair
	own.LacksAddress, peer.PeerLacksAddress = true, true
	for name, p := range map[string]cluster.PairState{"no pair": {}, "this half": own, "the other half": peer} {
		v := view{node: "d1", state: cluster.State{Members: members, Pair: p}, nodes: []api.NodeStatus{{Name: "d1"}, {Name: "d2", State: api.StateUnreachable}}}
		if !p.PeerLacksAddress {
			reportAddress(&v.nodes[0], v.state, gone)
		}
		_, faults := v.reported()
		var said string
		for _, f := range faults {
			said += fmt.Sprintln(f.Message, f.Remedy)
		}
		if !strings.Contains(said, "no longer has the address 203.0.113.77") || strings.Contains(said, " port") || strings.Contains(said, "repair the network") {
			t.Errorf("%s:\n%s", name, said)
		}
	}
}
