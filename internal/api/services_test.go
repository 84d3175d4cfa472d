package api_test

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestQueryMatchesServersOnlyOnRequest(t *testing.T) {
	service := &ipvs.Service{
		Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80")), Name: "Shop",
		Destinations: []ipvs.Destination{{Addr: netip.MustParseAddrPort("[2001:db8::21]:8080"), Name: "Rs1"}},
	}
	for _, tt := range []struct {
		text               string
		alone, withServers bool
	}{{"", true, true}, {"sHOP", true, true}, {"0.100", true, true}, {"DB8::21", false, true}, {"rS1", false, true}, {"rs2", false, false}} {
		if got := (api.ServicesQuery{Match: tt.text}).Matches(service); got != tt.alone {
			t.Errorf("%q without servers: %v", tt.text, got)
		}
		if got := (api.ServicesQuery{Match: tt.text, MatchServers: true}).Matches(service); got != tt.withServers {
			t.Errorf("%q with servers: %v", tt.text, got)
		}
	}
}
