package cluster

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/isolation"
)

func TestDescribeIsolation(t *testing.T) {
	half := PairState{Peer: "id", PeerName: "d2"}
	for _, tt := range []struct {
		cause isolation.Cause
		pair  PairState
		want  Isolation
	}{
		{isolation.Silence, PairState{}, Isolation{Reason: "neither another member nor a gateway is heard on eth0"}},
		{isolation.Silence, half, Isolation{Reason: "neither d2 nor a gateway is heard on eth0"}},
		{isolation.NoBeacons, half, Isolation{Mutual: true, Reason: "neither d2 nor a gateway is heard on eth0"}},
		{isolation.Unconfirmed, half, Isolation{Undecided: true, Reason: "neither d2 nor a gateway is heard on eth0, and no other director can tell what it hears"}},
		{isolation.Undecided, half, Isolation{Mutual: true, Reason: "neither d2 nor a gateway is heard on eth0, and d2 hears nothing either"}},
		{isolation.Undecided, PairState{}, Isolation{Undecided: true, Reason: "neither another member nor a gateway is heard on eth0, and d2 hears nothing either"}},
	} {
		tt.want.Interface = "eth0"
		if got := describeIsolation(isolation.Verdict{Link: "eth0", Cause: tt.cause}, "d2", tt.pair); got != tt.want {
			t.Errorf("got %+v, want %+v", got, tt.want)
		}
	}
}
