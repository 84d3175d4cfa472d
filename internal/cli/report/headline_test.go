package report

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/clitest"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestStatusBeginsWithTheAnswer(t *testing.T) {
	a, b := netip.MustParsePrefix("10.9.0.100/32"), netip.MustParsePrefix("10.9.0.101/32")
	d1, d2 := &api.Serving{Node: "d1", Cause: "it is preferred"}, &api.Serving{Node: "d2"}
	note := func(node string) func(*api.Status) {
		return func(s *api.Status) {
			s.Faults = []api.Fault{{Code: "vip-ports-closed", Severity: api.Note, Nodes: []string{node}, Address: b.Addr()}}
		}
	}
	starts := func(code string) func(*api.Status) {
		return func(s *api.Status) {
			s.Faults = []api.Fault{{Code: code, Severity: api.Note, Nodes: []string{"d2"}, Groups: ipvs.GroupNamesOf("b")}}
		}
	}
	fails := func(kind string, nodes int, peer string) func(*api.Status) {
		return func(s *api.Status) {
			s.Faults = []api.Fault{{Code: "tracked", Severity: api.Outage, Impact: "NOBODY SERVES", Message: "x fails", Remedy: "mend it"}}
			s.Nodes[1].State = peer
			for i := range nodes {
				s.Nodes[i].Track = []api.Tracked{{Kind: kind, State: api.TrackedFailing, Cause: "x fails"}}
			}
		}
	}
	for _, tt := range []struct {
		change     func(*api.Status)
		start, row string
	}{
		{func(*api.Status) {}, "all is well\nd1 serves group default; d2 serves group b\n", "default 10.9.0.100 served d1"},
		{note("d1"), "OK apart from 1 note\n", "d1 owner"},
		{note("d2"), "some clients may get nothing; 1 note\n", "b 10.9.0.101 unknown d2"},
		{starts("hook-waits"), "", "served d1 0 s - b 10.9.0.101 not served d2"},
		{starts("program-starting"), "", "served d1 0 s - b 10.9.0.101 not served d2"},
		{func(s *api.Status) { s.Judgement = &api.Judgement{Title: "bad news"} }, "bad news\n", "served d2"},
		{fails("exec", 2, api.StateStandby), "a check fails on every director, so clients may get nothing\nx fails; mend it\n", "not served d1"},
		{fails("exec", 1, api.StateUnreachable), "a check fails on every reachable director,", "not served d1"},
		{fails("exec", 1, api.StateStandby), "NOBODY SERVES\nx fails; mend it\n", "not served d1"},
		{func(s *api.Status) {
			fails("process", 1, api.StateStandby)(s)
			s.Nodes[1].Track = []api.Tracked{{Kind: "interface", State: api.TrackedFailing, Cause: "eth0 is down"}}
		}, "NOBODY SERVES\n", "not served d1"},
		{fails("process", 1, api.StateUnreachable), "NOBODY SERVES\n", "not served d1"},
	} {
		s := api.Status{
			Cluster: "lb", Serving: d1, VIPCount: 1, VIPs: []api.VIPState{{Address: a, Holders: []string{"d1"}}},
			Groups: []api.GroupSummary{{Name: "b", OneOwner: true, VIPs: []netip.Addr{b.Addr()}, VIPCount: 1, Owner: d2, Serving: []string{"d2"}}},
			Nodes:  []api.NodeStatus{{Name: "d1", Role: api.RoleDirector, State: api.StateActive, Serving: d1}, {Name: "d2", Role: api.RoleDirector}},
		}
		tt.change(&s)
		s = clitest.Judged(s)
		var out strings.Builder
		err := printStatus(&out, s, false)
		words := strings.Join(strings.Fields(out.String()), " ")
		if err != nil || !strings.HasPrefix(out.String(), "lb: "+tt.start) || !strings.Contains(words, tt.row) {
			t.Errorf("want %q and %q, got %v:\n%s", tt.start, tt.row, err, &out)
		}
		if printStatus(&out, s, true) != nil || !strings.Contains(out.String(), "group default: 10.9.0.100\n  d1 serves; last move, as logged 0 s ago: it is preferred") {
			t.Errorf("-o wide does not explain the owner of default:\n%s", &out)
		}
	}
}
