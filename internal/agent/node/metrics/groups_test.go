package metrics

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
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

// withOwners returns a standby that owns the group web, and cannot own db.
func withOwners(t *testing.T) Sample {
	t.Helper()
	s := director(t, 0, 0)
	var err error
	s.Table, err = ipvs.Document{Groups: ipvs.Groups{
		{Name: "db", VIPs: []netip.Addr{netip.MustParseAddr("10.9.0.102")}}, {Name: "web", VIPs: []netip.Addr{netip.MustParseAddr("10.9.0.101")}},
	}}.Table()
	if err != nil {
		t.Fatal(err)
	}
	s.Director.Active, s.Director.Effective = false, ipvs.Effective{}.WithTable(s.Table)
	s.Director.VIPs = vip.Status{HeldCount: 1, Groups: map[slot.ID]vip.SlotStatus{2: {Owner: true, HeldCount: 1}}}
	s.Status = api.NodeStatus{Role: api.RoleDirector, State: api.StateStandby, Groups: []api.GroupStatus{
		{Name: "db", State: api.GroupWithdrawn, OneOwner: true, Share: &api.GroupShare{Obstacles: []string{"unfit"}}},
		{Name: "web", State: api.GroupServing, OneOwner: true, Eligible: true, Share: &api.GroupShare{Primary: api.PrimaryYes, VIPCount: 1}},
	}}
	return s
}

func TestGroupsWithOneOwner(t *testing.T) {
	all := read(t, identity, withOwners(t), api.ScopeNode)
	for series, want := range map[string]float64{
		"group_serving web": 1, "group_announced web": 1, "group_one_owner web": 1, "group_eligible web": 1, "group_primary web": 1, "group_vips web": 1,
		"group_serving db": 0, "group_announced db": 0, "group_one_owner db": 1, "group_eligible db": 0, "group_primary db": 0, "group_vips db": 0,
		"vips": 0, "table_vips": 0, "table_groups": 0, "primary": 0, // these do not count such groups
	} {
		if got, found := all["ipvs_ha_"+series]; !found || got != want {
			t.Errorf("%s is %v (found: %t), want %v", series, got, found, want)
		}
	}
}
