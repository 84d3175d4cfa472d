package impact

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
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
