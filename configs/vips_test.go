package configs

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestRoutesRoundTrip(t *testing.T) {
	doc, err := ParseTable([]byte(`services: []
vips:
  - address: 192.0.2.5/29
    label: eth0:web
    routes: &shared [{to: default, via: 192.0.2.1, metric: 5, table: main, source: 192.0.2.5}]
    rules: [{from: 192.0.2.5, to: 10.0.0.0/8, fwmark: 0x12, table: 100, priority: 9}]
  - {address: 192.0.2.6/29, routes: *shared}
  - {address: "2001:db8::5/64", routes: [{to: "::/0", via: "2001:db8::"}]}
`), "t.yaml")
	if err != nil {
		t.Fatal(err)
	}
	want := ipvs.VIP{
		Prefix: netip.MustParsePrefix("192.0.2.5/29"), Label: "eth0:web",
		Routes: ipvs.ListOf(ipvs.Route{To: "default", Via: netip.MustParseAddr("192.0.2.1"), Metric: 5, Table: 254, Source: netip.MustParseAddr("192.0.2.5")}),
		Rules:  ipvs.ListOf(ipvs.Rule{From: "192.0.2.5", To: "10.0.0.0/8", FWMark: 18, Table: 100, Priority: 9}),
	}
	if got := doc.VIPs.List[0]; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	for _, format := range []string{"yaml", "json"} {
		text, _ := FormatTable(doc, format)
		if back, err := ParseTable(text, format); err != nil || !back.VIPs.Equal(*doc.VIPs) {
			t.Errorf("%v, or other VIPs, from:\n%s", err, text)
		}
	}
}

func TestRouteMistakes(t *testing.T) {
	for _, tc := range [][2]string{
		{"routes: [default via 192.0.2.1]", "such as {to: default"},
		{"routes: [{via: 192.0.2.1}]", "routes[0].to: is missing"},
		{"routes: [{to: default}]", "routes[0].via: is missing"},
		{"routes: [{to: 10.0.0.1/8}]", "write 10.0.0.0/8"},
		{`routes: [{to: "::/0", via: 192.0.2.1}]`, "address family"},
		{`routes: [{to: default, via: "fe80::1"}]`, "address family"},
		{"routes: [{to: default, via: 192.0.2.5}]", "name a router"},
		{"routes: [{to: default, via: 192.0.2.7}]", "broadcast"},
		{"routes: [{to: 10.0.0.1, source: 192.0.2.6}]", "not in vips"},
		{"routes: [{to: 10.0.0.1, table: 255}]", "local routes"},
		{"routes: [{to: default, via: 192.0.2.1}, {to: 0.0.0.0/0, via: 192.0.2.2, table: main}]", "routes[1]: vips[0].routes[0] has the same destination"},
		{"rules: [{fwmark: 0x0, table: 5}]", "not a whole number"},
		{"rules: [{table: 5}]", "needs from, to or fwmark"},
		{"rules: [{fwmark: 1, table: 5}, {fwmark: 1, from: all, table: 6}]", "another priority"},
		{"rules: [" + strings.Repeat("{fwmark: 1, table: 5},", ipvs.MaxRoutes+1) + "]", "the limit is 1024"},
		{"label: sixteen-letters-", "at most 15"},
		{`label: a}, {address: "2001:db8::5", label: a`, "only for IPv4"},
	} {
		_, err := ParseTable([]byte("services: []\nvips: [{address: 192.0.2.5/29, "+tc[0]+"}]"), "t.yaml")
		if err == nil || !strings.Contains(err.Error(), tc[1]) {
			t.Errorf("%.90s: %v, want %q", tc[0], err, tc[1])
		}
	}
}
