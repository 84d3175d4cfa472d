package status

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// TestGatewayLost: the silent gateway of an interface without VIPs must not turn a doubt about another into an outage.
func TestGatewayLost(t *testing.T) {
	isolated := []cluster.Isolation{{Interface: "eth0", Undecided: true}, {Interface: "eth1", NoGateway: true}}
	for withVIPs, want := range map[string]bool{"eth0": false, "eth1": true} {
		if got := gatewayLost(isolated, []api.Fault{{Code: string(fault.VIPIsolated), Interface: withVIPs}}); got != want {
			t.Errorf("with VIPs on %s: %v", withVIPs, got)
		}
	}
}
