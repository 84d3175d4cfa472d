package cli

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/clitest"
)

func TestStatusShowsVIPsAndTrackedObjects(t *testing.T) {
	c := newCLI(t)
	track := func(haproxy, primary string) []api.Tracked {
		return []api.Tracked{{Kind: "exec", Name: "is-primary", Primary: true, State: primary}, {Kind: "process", Name: "haproxy", State: haproxy}}
	}
	c.agent.status = api.Status{
		VIPCount: 2, Groups: []api.GroupSummary{{Name: "edge", VIPCount: 1}},
		VIPs: []api.VIPState{
			{Address: netip.MustParsePrefix("10.9.0.100/32"), Holders: []string{"d1"}},
			{Address: netip.MustParsePrefix("10.9.1.1/24")},
			{Address: netip.MustParsePrefix("192.0.2.6/32"), Group: "edge", Holders: []string{"d1", "d2"}},
		},
		Nodes: []api.NodeStatus{
			{Name: "d1", Track: track(api.TrackedPassing, api.TrackedPassing)},
			{Name: "d2", Track: track(api.TrackedFailing, api.TrackedFailing)},
			{Name: "old", Track: track("", "")[1:]},
		},
	}
	c.step("status", exitOK, `

VIP          SERVED BY
10.9.1.1/24  nobody
10.9.0.100   d1
192.0.2.6    group edge

TRACKED          STATE    NODES
process haproxy  failing  d2
                 unknown  old
                 passing  d1
exec is-primary  passing  d1
                 replica  d2

table:`)

	c.agent.status.Faults = []api.Fault{{Code: "vip-waits", Severity: api.Attention, Nodes: []string{"d1"}, Message: "another program has it"}}
	c.step("status", exitOK, "\n10.9.1.1/24  no agent yet\n10.9.0.100   d1\n")
}

func TestStatusStaysShort(t *testing.T) {
	c := newCLI(t)
	s := api.Status{VIPCount: 1000}
	var names []string
	for i := range 4 {
		n := api.NodeStatus{Name: fmt.Sprintf("director%d.example", i), Version: "0.10.0-rc.12"}
		for k := range 20 {
			n.Track = append(n.Track, api.Tracked{Kind: "http", Name: fmt.Sprintf("https://%s/%d", strings.Repeat("x", 90), k), State: api.TrackedPassing})
		}
		s.Nodes, names = append(s.Nodes, n), append(names, n.Name)
	}
	for i := range api.MaxStatusVIPs {
		s.VIPs = append(s.VIPs, api.VIPState{Address: netip.MustParsePrefix(fmt.Sprintf("2001:db8a:aaaa:bbbb:cccc:dddd:eeee:1%03d/112", i)), Unknown: names})
	}
	s.Nodes[3].Track[19].State = api.TrackedFailing
	c.agent.status = clitest.Judged(s)
	out := c.must("", "status")
	lines := strings.Split(out, "\n")
	for _, line := range lines {
		if len(line) > 80 {
			t.Errorf("%d columns: %s", len(line), line)
		}
	}
	if len(lines) > 50 || !strings.Contains(out, "and 994 more; see: ipvs-ha vip list") || !strings.Contains(out, "x/19  failing  director3.example") {
		t.Errorf("%d lines:\n%s", len(lines), out)
	}
}
