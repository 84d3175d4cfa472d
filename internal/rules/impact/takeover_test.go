package impact

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestAddressOfAnotherHost(t *testing.T) {
	const (
		none  = "services: []\n"
		web   = `services: [{service: "tcp://10.9.0.100:80", destinations: [10.9.0.21]}]` + "\n"
		snat  = `services: [{service: "tcp://10.9.0.100:80", snat: [10.9.0.50], destinations: [10.9.0.21]}]` + "\n"
		mark  = `services: [{service: "fwmark://7", destinations: [10.9.0.21]}]` + "\n"
		edge  = "groups: {edge: {everywhere: true, vips: [192.0.2.1]}}\n"
		vip   = "10.9.0.100"
		other = "10.9.0.50"
	)
	rival := []Finding{{}, {Rival: "m"}}
	for name, tt := range map[string]struct {
		before, after, address string
		findings               []Finding
		refused                bool
	}{
		"listed":             {none, none + "vips: [10.9.0.100]", vip, rival, true},
		"IPv6":               {none, none + `vips: ["fd09::1"]`, "fd09::1", rival, true},
		"of a new service":   {none, web, vip, rival, true},
		"with its service":   {none + "vips: []", web + "vips: [10.9.0.100]", vip, rival, true},
		"in a group":         {none, none + "groups: {g: {vips: [10.9.0.100]}}", vip, rival, true},
		"for snat":           {web, snat, other, rival, true},
		"beside a service":   {web, web + "vips: [10.9.0.100, 10.9.0.50]", other, rival, true},
		"beside a mark":      {mark + "vips: [10.9.0.100]", mark + "vips: [10.9.0.100, 10.9.0.50]", other, rival, true},
		"behind a proxy":     {none, web, vip, []Finding{{Rival: "m", Proxy: "p"}}, true},
		"before a takeover":  {web + "vips: []", web + "vips: [10.9.0.50]", other, rival, true},
		"a server's":         {web + "vips: []", web + "vips: [10.9.0.100, 10.9.0.21]", "10.9.0.21", rival, true},
		"it has services":    {web + "vips: [10.9.0.50]", web + "vips: [10.9.0.100, 10.9.0.50]", vip, rival, false},
		"a takeover":         {web + "vips: []", web, vip, rival, false},
		"with the gateway":   {web + edge + "vips: []", web + edge + "vips: [10.9.0.100, 10.9.0.50]", other, rival, false},
		"of marks":           {mark + "vips: []", mark + "vips: [10.9.0.50]", other, rival, false},
		"it leaves anycast":  {none + edge, none + "vips: [192.0.2.1]", "192.0.2.1", rival, false},
		"use_vmac":           {none, web, vip, []Finding{{Obstacle: "x", Present: true, Occupied: true}, {Rival: "m"}}, false},
		"a proxy":            {none, web, vip, []Finding{{Proxy: "p"}}, false},
		"one knows it proxy": {none, web, vip, []Finding{{Rival: "p"}, {Proxy: "p"}}, false},
	} {
		var members []Member
		for _, f := range tt.findings {
			members = append(members, Member{Name: "d", Answer: Answer{netip.MustParseAddr(tt.address): f}})
		}

		got := Ask(table(t, tt.before), table(t, tt.after), false).Judge(members)
		if len(got) == 0 || slices.ContainsFunc(got, func(w api.Warning) bool { return w.Blocks }) != tt.refused {
			t.Errorf("%s: %+v, want a warning, and refused = %t", name, got, tt.refused)
		}
	}
}

func TestATakeoverWaitsForItsCommands(t *testing.T) {
	const service = `checks: {db: {%s}}
services: [{service: "tcp://10.9.0.100:80", checks: [db], health: {%s}, destinations: [10.9.0.21]}]
`
	vip := netip.MustParseAddr("10.9.0.100")
	failing := ipvs.Verdict{Down: true, Shares: []ipvs.Share{{Address: netip.MustParseAddrPort("10.9.0.21:80")}}}
	for name, tt := range map[string]struct {
		check, health string
		verdict       ipvs.Verdict
		rival         string
		refused       bool
	}{
		"no server passes":      {"exec: {run: db}", "fail_open: never", failing, "m", true},
		"one passes":            {"exec: {run: db}", "fail_open: never", ipvs.Verdict{}, "m", false},
		"the checks are waived": {"exec: {run: db}", "", failing, "m", false},
		"the servers are down":  {"tcp: {}", "fail_open: never", failing, "m", false},
		"nobody serves it":      {"exec: {run: db}", "fail_open: never", failing, "", false},
	} {
		text := fmt.Sprintf(service, tt.check, tt.health)
		before := table(t, text+"vips: []")
		checked := ipvs.Effective{}.WithTable(before).WithVerdicts(ipvs.ServiceVerdict{Key: ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(vip, 80)), Verdict: tt.verdict})

		got := Ask(before, table(t, text), false).Knowing(checked).Judge([]Member{{Name: "d", Answer: Answer{vip: {Rival: tt.rival}}}})
		if slices.ContainsFunc(got, func(w api.Warning) bool { return w.Blocks }) != tt.refused {
			t.Errorf("%s: %+v, want refused = %t", name, got, tt.refused)
		}
	}
}
