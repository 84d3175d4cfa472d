package metrics

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// withGroups replaces the table of s. The director serves edge, which has two services, is in reserve for dns,
// and has withdrawn far.
func withGroups(t *testing.T, s Sample) Sample {
	t.Helper()
	var doc ipvs.Document
	for name, address := range map[string]string{"edge": "192.0.2.6", "dns": "192.0.2.53", "far": "192.0.2.9"} {
		doc.Groups = append(doc.Groups, ipvs.Group{Name: name, VIPs: []netip.Addr{netip.MustParseAddr(address)}, Everywhere: true})
	}
	for _, address := range []string{"192.0.2.6:80", "192.0.2.6:443", "10.9.0.100:80"} {
		key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort(address))
		doc.Services = append(doc.Services, ipvs.Service{Key: key, Scheduler: "mh"})
		s.Director.Kernel.Traffic[key] = ipvs.ServiceTraffic{Rates: ipvs.Rates{Connections: 3, InPackets: 40}}
	}
	var err error
	if s.Table, err = doc.Table(); err != nil {
		t.Fatal(err)
	}
	s.Director.Effective = ipvs.Effective{}.WithTable(s.Table)
	s.Status.Groups = []api.GroupStatus{{Name: "edge", State: api.GroupServing}, {Name: "dns", State: api.GroupReserve}, {Name: "far", State: api.GroupWithdrawn}}
	return s
}

func TestGroups(t *testing.T) {
	got := map[string]float64{}
	for series, value := range read(t, identity, withGroups(t, director(t, 0, 0)), api.ScopeNode) {
		if name, found := strings.CutPrefix(series, "ipvs_ha_group_"); found {
			got[name] = value
		}
	}
	want := map[string]float64{
		"serving edge": 1, "announced edge": 1, "packet_rate edge": 80, "connection_rate edge": 6,
		"serving dns": 0, "announced dns": 1, "serving far": 0, "announced far": 0,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
