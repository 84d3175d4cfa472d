package servers

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestOnlyAPassedCheckCountsAsUp(t *testing.T) {
	address := netip.MustParseAddrPort("10.8.0.1:80")
	for _, tt := range []struct {
		checks  ipvs.CheckNames
		weight  int32
		results []judge.Server
		want    string
	}{
		{"tcp", 1, []judge.Server{{Address: address, Check: "tcp", Share: 100}}, "1 up"},
		{"tcp", 0, []judge.Server{{Address: address, Check: "tcp", Share: 100}}, "1 idle"},
		{"tcp", 1, []judge.Server{{Address: address, Check: "tcp", Share: 100, New: true}}, "1 not checked yet"},
		{"tcp", 1, []judge.Server{{Address: address, Check: "tcp", Share: 100, Withheld: true}}, "1 failing, ignored"},
		{"tcp", 0, []judge.Server{{Address: address, Check: "tcp"}}, "1 down"},
		{"", 1, nil, "1 unchecked"},
		// The judge has an older table.
		{"tcp", 1, nil, "1 not checked yet"},
		{"tcp", 1, []judge.Server{{Address: address, Share: 100}}, "1 not checked yet"},
		{"", 1, []judge.Server{{Address: address, Check: "tcp"}}, "1 unchecked"},
	} {
		s := ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, 7), Checks: tt.checks, Destinations: []ipvs.Destination{{Addr: address, Weight: tt.weight}}}
		var counts api.ServerCounts
		for one := range healthOf(&s, tt.results, ipvs.Effective{}.WithTable(ipvs.TableOf(s))) {
			counts.Add(one.State, one.Serving)
		}
		if counts.String() != tt.want {
			t.Errorf("%+v: %s", tt, counts)
		}
	}
}
