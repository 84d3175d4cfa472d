package ipvs_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestRulesOfGroupsWithOneOwner(t *testing.T) {
	var many []string
	for i := range ipvs.MaxOwnedGroups + 1 {
		many = append(many, fmt.Sprintf(`"g%d": {"vips": ["10.7.0.%d"]}`, i, i+1))
	}
	web := func(keys string) string { return `"web": {"vips": ["10.9.0.101"], ` + keys + `}` }
	route := func(keys string) string {
		return `"web": {"vips": [{"address": "10.9.0.101", "routes": [{"to": "default", ` + keys + `}]}]}`
	}
	for groups, want := range map[string]string{
		web(`"prefer": ["d1", "fd00::2", "10.9.0.13:7400"], "failback": "1s"`): "",
		strings.Join(many[1:], ","):                                    "",
		route(`"via": "10.9.0.1"`):                                     "",
		route(`"via": "10.9.0.2", "table": 5, "source": "10.9.0.101"`): "",

		strings.Join(many, ","):                            "33 groups apart from anycast groups, the limit is 32",
		web(`"serve": "all"`):                              "add everywhere: true",
		web(`"failback": "30s"`):                           "groups.web.failback: needs prefer",
		web(`"prefer": ["d1"], "failback": "25h"`):         "is not from 1s to 24h",
		web(`"prefer": ["d1", "d1"]`):                      "groups.web.prefer[1]: duplicate",
		web(`"prefer": ["d 1"]`):                           "neither a director's name",
		web(`"prefer": ["d1"], "everywhere": true`):        "groups.web.prefer: is not for an anycast group",
		`"web": {"vips": ["10.9.0.0/24"]}`:                 "is the subnet itself",
		`"web": {"vips": ["10.9.0.100"]}`:                  "10.9.0.100 is also in group web",
		route(`"via": "10.9.0.2"`):                         "groups.web.vips[0].routes[0]: vips[0].routes[0] has the same destination",
		route(`"via": "10.9.0.100", "table": 5`):           "name a router",
		route(`"via": "10.9.0.1", "source": "10.9.0.100"`): "10.9.0.100 is not in group web",
	} {
		const rest = `"vips": [{"address": "10.9.0.100", "routes": [{"to": "default", "via": "10.9.0.1"}]}],
			"services": [{"service": "tcp://10.9.0.101:80", "destinations": [{"address": "10.8.0.1:80", "forward": "masq"}]}]`
		var whole, without ipvs.Table
		var list ipvs.Groups
		if err := json.Unmarshal([]byte("{"+rest+"}"), &without); err != nil {
			t.Fatal(err)
		}
		edited := json.Unmarshal([]byte("{"+groups+"}"), &list)
		if edited == nil {
			_, edited = without.Apply(ipvs.Change{Op: ipvs.SetGroups, Groups: &list})
		}
		for _, err := range []error{edited, json.Unmarshal([]byte(`{"groups": {`+groups+"}, "+rest+"}"), &whole)} {
			if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%.100s: %v, want %q", groups, err, want)
			}
		}
	}
}

func TestRankOfDirectors(t *testing.T) {
	g := ipvs.Group{Prefer: []string{"d1", "fd00:0::2", "10.9.0.13:7400"}}
	for director, want := range map[string]int{"d1 10.9.0.13:7400": 3, "d2 [fd00::2]:7400": 2, "d3 10.9.0.13:7400": 1, "d4 10.9.0.13:7500": 0} {
		name, address, _ := strings.Cut(director, " ")
		if got := g.Rank(name, netip.MustParseAddrPort(address)); got != want {
			t.Errorf("%s: rank %d, want %d", director, got, want)
		}
	}
}
