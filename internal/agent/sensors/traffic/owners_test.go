package traffic

import (
	"encoding/json"
	"io"
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestTrafficIsTheOwners: the other kernels have stale copies, and the rates of the time when they had the group.
func TestTrafficIsTheOwners(t *testing.T) {
	const web = slot.ID(1)
	key, server := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.101:80")), netip.MustParseAddrPort("10.8.0.21:80")
	all := map[string]figures{"d1": {Connections: 1, Active: 10}, "d2": {Connections: 2, Active: 5}, "d3": {Connections: 4, Active: 40}}
	for _, tt := range []struct {
		owner, silent, want string
		unknown             int
	}{{"d1", "", "d1", 0}, {"d2", "", "d2", 0}, {"d2", "d3", "d2", 0}, {"d2", "d2", "d1", 1}} {
		owns := func(id string) slot.Set { return slot.Set(0).With(web, id == tt.owner) }
		node := nodetest.New(func(id, _ string, _ []byte) ([]byte, error) {
			if id == tt.silent {
				return nil, io.EOF
			}
			return json.Marshal(Share{Owns: owns(id), Services: []part[ipvs.ServiceKey]{{key, all[id]}}, Destinations: []part[netip.AddrPort]{{server, all[id]}}})
		})
		node.Elect("d1", "d1")
		state := node.Apply(t, "groups: {web: {vips: [10.9.0.101]}}\nservices: [{service: 'tcp://10.9.0.101:80'}]")
		o := askOthers(t.Context(), node, state.Table(), state.Slots(), owns("d1"), Question{Service: &key})
		service, destination := o.with(key, all["d1"], o.services[key]), o.with(key, all["d1"], o.destinations[server])
		if service != all[tt.want] || destination != all[tt.want] || len(o.unknown) != tt.unknown {
			t.Errorf("%+v: %+v and %+v, without %v", tt, service, destination, o.unknown)
		}
	}
}
