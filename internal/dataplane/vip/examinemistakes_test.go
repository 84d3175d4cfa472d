package vip

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/fib"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestDivertedClusterPackets(t *testing.T) {
	const main, all = ipvs.MainTable, "0.0.0.0/0"
	addr, prefix := netip.MustParseAddr, netip.MustParsePrefix
	route := func(to string, table, metric uint32) fib.Entry {
		return fib.Entry{To: prefix(to), Table: table, Rank: metric, Link: 2, Via: addr("192.0.2.1")}
	}
	rule := func(from string, mark uint32) fib.Entry {
		return fib.Entry{Rule: true, From: prefix(from), To: prefix(all), Mark: mark, Table: 7, Rank: ipvs.DefaultPriority}
	}
	subnet := fib.Entry{To: prefix("10.9.0.0/24"), Table: main, Link: 1}
	uplink := fib.Entry{To: prefix(all), Table: main, Rank: 100, Link: 1, Via: addr("10.9.0.1")}
	same, copied := uplink, subnet
	same.Rank, copied.Table = 0, 7
	const near, far = "10.9.0.12", "10.8.0.12"
	for name, tt := range map[string]struct {
		peer    string
		entries []fib.Entry
		want    bool
	}{
		"a default route":         {near, []fib.Entry{route(all, main, 0)}, false},
		"a narrower route":        {near, []fib.Entry{route("10.9.0.0/25", main, 500)}, true},
		"a routed peer":           {far, []fib.Entry{route(all, main, 0)}, true},
		"a higher metric":         {far, []fib.Entry{route(all, main, 200)}, false},
		"the same router":         {far, []fib.Entry{same}, false},
		"a rule for the VIP":      {near, []fib.Entry{route(all, 7, 0), rule("192.0.2.5/32", 0)}, false},
		"a rule for all":          {near, []fib.Entry{route(all, 7, 0), rule(all, 0)}, true},
		"a rule for a mark":       {near, []fib.Entry{route(all, 7, 0), rule(all, 1)}, false},
		"a table with the subnet": {near, []fib.Entry{route(all, 7, 0), copied, rule(all, 0)}, false},
	} {
		q, paths := Inquiry{Self: addr("10.9.0.11"), Peers: []netip.Addr{addr(tt.peer)}}, peerPaths{}
		paths.note(subnet, q.Peers)
		paths.note(uplink, q.Peers)
		var list []attachment
		for _, e := range tt.entries {
			list = append(list, attachment{Entry: e})
		}
		if got := paths.diverted(list, q); (len(got) > 0) != tt.want {
			t.Errorf("%s: %v, want a diversion: %t", name, got, tt.want)
		}
	}
}
