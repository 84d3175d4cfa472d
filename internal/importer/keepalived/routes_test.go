package keepalived

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// importRouting imports an instance with three VIPs and these lines in the list keyword. It returns the routes
// and rules by VIP, and the notes about the list.
func importRouting(t *testing.T, keyword, lines string) (entries, notes string) {
	t.Helper()
	im, err := Read([]byte("vrrp_instance a {\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress {\n10.9.0.100/24\n192.0.2.5/29 dev eth1\n}\nvirtual_ipaddress_excluded {\n2001:db8::5/64\n}\n"+keyword+" {\n"+lines+"\n}\n}\n"), "k.conf", Options{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := im.Document.Table(); err != nil {
		t.Fatalf("%s: %v", lines, err)
	}
	for _, v := range im.Document.VIPs.List {
		for _, list := range []any{v.Routes, v.Rules} {
			if text, _ := json.Marshal(list); string(text) != "[]" {
				entries += v.Prefix.Addr().String() + " " + strings.ReplaceAll(string(text), `"`, "")
			}
		}
	}
	for _, n := range im.Notes {
		if n.Line > 11 {
			notes += fmt.Sprintf("%s: %s\n", n.Kind, n.Reason)
		}
	}
	return entries, notes
}

func TestRoutesAndRules(t *testing.T) {
	const route, rule = "virtual_routes", "virtual_rules"
	for _, c := range []struct {
		keyword, lines, want string
		kind                 Kind
		note                 string
	}{
		{route, "10.1.0.0/16 via 192.0.2.1", "192.0.2.5 [{to:10.1.0.0/16,via:192.0.2.1}]", "", ""},
		{route, "unicast 10.1.0.1 gw inet 10.9.0.1 preference 7 table 0x10", "10.9.0.100 [{to:10.1.0.1,via:10.9.0.1,metric:7,table:16}]", "", ""},
		{route, "10.9.0.0/25 oif eth0 scope link src 192.0.2.5 table main", "10.9.0.100 [{to:10.9.0.0/25,source:192.0.2.5}]", "", ""},
		{route, "2001:db8:1::1/48 via 2001:db8::1", "2001:db8::5 [{to:2001:db8:1::/48,via:2001:db8::1}]", "", ""},
		{route, "10.1.0.0/16 via 10.9.0.1\n10.1.0.0/16 via 10.9.0.1", "10.9.0.100 [{to:10.1.0.0/16,via:10.9.0.1}]", "", ""},
		{route, "10.1.0.0/16 via 10.9.0.1\n10.1.0.0/16 via 10.9.0.2", "10.9.0.100 [{to:10.1.0.0/16,via:10.9.0.1}]", Lost, "an earlier line"},
		{route, "default via 10.9.0.1", "10.9.0.100 [{to:default,via:10.9.0.1}]", Differs, "refuses"},
		{route, "10.1.0.0/16 via 10.7.0.1", "10.9.0.100 [{to:10.1.0.0/16,via:10.7.0.1}]", Differs, "leaves by eth0"},
		{route, "10.1.0.0/16 via 10.9.0.1 no_track", "10.9.0.100 [{to:10.1.0.0/16,via:10.9.0.1}]", Differs, "restores"},
		{route, "10.1.0.0/16 via 10.9.0.1 no_track protocol static", "", Lost, "protocol"},
		{route, "10.1.0.0/16 via 10.9.0.1 or 10.9.0.2", "", Lost, "cannot have or"},
		{route, "blackhole 10.1.0.0/16", "", Lost, "blackhole"},
		{route, "10.1.0.0/16 dev eth7", "", Lost, "VIP on eth7"},
		{route, "10.1.0.0/16 dev eth0 scope host", "", Lost, "scope host"},
		{route, "10.1.0.0/16 via 10.9.0.1 src 10.9.0.11", "", Lost, "not in vips"},
		{route, "10.1.0.0/16 via 10.9.0.1 table isp", "", Lost, "rt_tables"},
		{route, "10.1.0.0/16 via 192.0.2.5 dev eth0", "", Lost, "is a VIP"},
		{route, "default dev eth0", "", Lost, "needs the address of a router"},
		{route, "10.1.0.1/16 via 10.9.0.1", "", Ignored, "did you mean 10.1.0.0/16"},
		{route, "10.1.0.0/16 VIA 10.9.0.1", "", Ignored, `"VIA"`},
		{route, "10.1.0.0/16 via", "", Ignored, "needs a value"},
		{route, "10.1.0.0/16 via 2001:db8::1", "", Ignored, "mixes"},
		{route, "via 10.9.0.1", "", Ignored, "no destination"},
		{route, "src 10.9.0.100 default via 10.9.0.1", "", Ignored, "after an address"},
		{route, "inet6 default via 2001:db8::1", "", Ignored, "skips the word"},
		{rule, "from 192.0.2.5/29 table 5\nfrom 2001:db8::5 table 5\nfrom all table default", "10.9.0.100 [{from:all,table:253,priority:16383}]" +
			"192.0.2.5 [{from:192.0.2.0/29,table:5,priority:16384}]2001:db8::5 [{from:2001:db8::5,table:5,priority:16384}]", "", ""},
		{rule, "fwmark 010/0xffffffff lookup main order 9", "10.9.0.100 [{fwmark:8,table:254,priority:9}]", "", ""},
		{rule, "fwmark 1/1 table 5", "", Lost, "mask"},
		{rule, "not from 10.9.0.100 table 5", "", Lost, "cannot have not"},
		{rule, "from 10.9.0.100 table 5 priority 0", "", Lost, "priority 0"},
		{rule, "from 10.9.0.100 table local", "", Lost, "255"},
		{rule, "from 10.9.0.100 table 5 pref 7", "", Ignored, `"pref"`},
		{rule, "from 10.9.0.100", "", Ignored, "no table"},
	} {
		got, notes := importRouting(t, c.keyword, c.lines)
		if got != c.want || (notes == "") != (c.kind == "") || !strings.HasPrefix(notes, string(c.kind)) || !strings.Contains(notes, c.note) {
			t.Errorf("%s:\n got %s %s\nwant %s %s: %s", c.lines, got, notes, c.want, c.kind, c.note)
		}
	}
}

func TestTooManyRoutes(t *testing.T) {
	var lines strings.Builder
	for n := range ipvs.MaxRoutes + 5 {
		fmt.Fprintf(&lines, "10.1.%d.%d via 10.9.0.1\n", n/256, n%256)
	}
	got, notes := importRouting(t, "virtual_routes", lines.String())
	if n := strings.Count(got, "via"); n != ipvs.MaxRoutes || !strings.HasPrefix(notes, "lost") {
		t.Errorf("%d routes, and the notes %q", n, notes)
	}
}
