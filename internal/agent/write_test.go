package agent_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// TestDeletesAreLimited checks that replacing the table removes many services only if the write
// allows it.
func TestDeletesAreLimited(t *testing.T) {
	t.Parallel()
	n := start(t, memkernel.New())[0]
	services := func(number, destinations int) *ipvs.Document {
		doc := &ipvs.Document{Services: []ipvs.Service{}}
		for i := range number {
			s := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort(fmt.Sprintf("10.9.0.%d:80", i+1)))}
			for j := range destinations {
				s.Destinations = append(s.Destinations, ipvs.Destination{Addr: netip.MustParseAddrPort(fmt.Sprintf("10.9.1.%d:80", j+1)), Forward: ipvs.DRoute, Weight: 1})
			}
			doc.Services = append(doc.Services, s)
		}
		return doc
	}
	withoutVIPs := services(16, 1)
	withoutVIPs.VIPs = &ipvs.VIPs{Listed: true}
	all := 16
	for _, step := range []struct {
		name  string
		write api.Write
		says  string // "" = success
		want  ipvs.Difference
	}{
		{"the first table", api.Write{Replace: services(20, 1)}, "", ipvs.Difference{Added: 20}},
		{"an empty one", api.Write{Replace: services(0, 0)}, "delete 20 of 20 services, so nothing was changed; if that is intended, add --allow-deletes 20 (API: allow_deletes=20)", ipvs.Difference{}},
		{"without destinations", api.Write{Replace: services(20, 0)}, "leave 20 of 20 services without a destination", ipvs.Difference{}},
		{"a fifth less", api.Write{Replace: services(16, 1)}, "", ipvs.Difference{Deleted: 4}},
		{"without VIPs", api.Write{Replace: withoutVIPs}, "without their virtual address", ipvs.Difference{}},
		{"allowed", api.Write{Replace: services(0, 0), AllowDeletes: &all}, "", ipvs.Difference{Deleted: 16}},
		{"a small table", api.Write{Replace: services(3, 1)}, "", ipvs.Difference{Added: 3}},
		{"an empty one instead", api.Write{Replace: services(0, 0)}, "delete 3 of 3 services, so nothing was changed", ipvs.Difference{}},
		{"no destinations instead", api.Write{Replace: services(3, 0)}, "leave 3 of 3 services without a destination", ipvs.Difference{}},
		{"one of three", api.Write{Replace: services(1, 1)}, "", ipvs.Difference{Deleted: 2}},
		{"the last one", api.Write{Replace: services(0, 0)}, "delete 1 of 1 services, so nothing was changed", ipvs.Difference{}},
		{"the last one, allowed", api.Write{Replace: services(0, 0), AllowDeletes: &all}, "", ipvs.Difference{Deleted: 1}},
		{"an empty one instead of an empty one", api.Write{Replace: &ipvs.Document{Services: []ipvs.Service{}, VIPs: &ipvs.VIPs{Listed: true}}}, "", ipvs.Difference{Settings: true}},
	} {
		result, err := n.client.Write(t.Context(), step.write)
		if step.says != "" {
			if api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), step.says) {
				t.Errorf("%s: %v, want a refusal that says %q", step.name, err, step.says)
			}
			continue
		}
		if err != nil || !result.Changed || result.Difference == nil || *result.Difference != step.want {
			t.Errorf("%s: %+v, %v, want %+v", step.name, result, err, step.want)
		}
	}
}
