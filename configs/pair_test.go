package configs

import (
	"strings"
	"testing"
)

func TestPairImpliesTwoVoters(t *testing.T) {
	example, err := Load("pair.example.yaml")
	if c := example.Cluster; err != nil || !c.Pair || c.Expect != 2 || !c.AllowTwoVoters {
		t.Errorf("the example gives %+v, %v", c, err)
	}
	// Two voters become a pair by one more key.
	const two = "cluster: {name: lb, address: 10.9.0.11, expect: 2, allow_two_voters: true, on_quorum_loss: release, pair: true}\nvip: {interface: eth0, fence: off}"
	if c, err := Parse([]byte(two), "c.yaml"); err != nil || !c.Cluster.Pair {
		t.Errorf("with the implied keys written out: %+v, %v", c.Cluster, err)
	}
}

func TestPairRefusals(t *testing.T) {
	const vip = "vip: {interface: eth0}"
	for _, tt := range []struct{ cluster, rest, says string }{
		{"", "", "cluster.pair: needs vip.interface"},
		{"", "role: witness", "cluster.pair: is for the two directors"},
		{", expect: 3", vip, "cluster.expect: is 3, but cluster.pair means 2: remove cluster.expect"},
		{", expect: 1", vip, "cluster.expect: is 1, but"},
		{", expect: 0", vip, "cluster.expect: is 0, but"},
		{", allow_two_voters: false", vip, "remove cluster.allow_two_voters"},
		{", on_quorum_loss: hold", vip, "remove cluster.on_quorum_loss"},
	} {
		_, err := Parse([]byte("cluster: {name: lb, address: 10.9.0.11, pair: true"+tt.cluster+"}\n"+tt.rest), "c.yaml")
		if err == nil || !strings.Contains(err.Error(), tt.says) || strings.Count(err.Error(), "c.yaml:") != 1 {
			t.Errorf("%q, %q: %v; want only %q", tt.cluster, tt.rest, err, tt.says)
		}
	}
}
