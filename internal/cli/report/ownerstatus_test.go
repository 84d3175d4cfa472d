package report

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/clitest"
)

func TestStatusShowsOwners(t *testing.T) {
	web, db := netip.MustParseAddr("10.9.0.101"), netip.MustParseAddr("10.9.0.102")
	serving := &api.Serving{Node: "d2", Seconds: 90}
	s := api.Status{
		Faults: []api.Fault{{Severity: api.Outage, Group: "db"}},
		Groups: []api.GroupSummary{
			{Name: "db", OneOwner: true, VIPs: []netip.Addr{db}, VIPCount: 1},
			{Name: "web", OneOwner: true, VIPs: []netip.Addr{web}, VIPCount: 1, Serving: []string{"d2"}, Owner: serving, Standby: []string{"d1"}},
		},
		Nodes: []api.NodeStatus{
			{Name: "d1", Role: api.RoleDirector, Groups: []api.GroupStatus{{Name: "db", Share: &api.GroupShare{Primary: api.PrimaryNo, Obstacles: []string{"x"}}}}},
			{Name: "d2", Role: api.RoleDirector, Groups: []api.GroupStatus{{Name: "web", Share: &api.GroupShare{Serving: serving}}}},
		},
		VIPs: []api.VIPState{
			{Address: netip.PrefixFrom(web, 32), Group: "web", Holders: []string{"d2"}},
			{Address: netip.PrefixFrom(db, 32), Group: "db"},
		},
	}
	var out strings.Builder
	if printGroups(&out, clitest.Judged(s)) != nil || printHeld(&out, s, false) != nil {
		t.Fatal("cannot print")
	}
	const want = `GROUP  VIPS        STATE       OWNER   FOR    STANDBY
db     10.9.0.102  not served  nobody  -      d1 (replica)
web    10.9.0.101  served      d2      1 min  d1

VIP         GROUP  SERVED BY
10.9.0.102  db     nobody
10.9.0.101  web    d2
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}
