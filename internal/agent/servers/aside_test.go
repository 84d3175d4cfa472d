package servers

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestAMissedServerConcernsOnlyItsAddresses(t *testing.T) {
	a, b := netip.MustParseAddrPort("192.0.2.1:80"), netip.MustParseAddrPort("192.0.2.2:80")
	missed, reached := netip.MustParseAddrPort("10.8.0.1:80"), netip.MustParseAddrPort("10.8.0.2:80")
	service := func(at, server netip.AddrPort) ipvs.Service {
		return ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, at), Scheduler: "rr", Destinations: []ipvs.Destination{{Addr: server, Weight: 1, Forward: ipvs.Tunnel}}}
	}
	table, err := ipvs.Document{
		Groups:   ipvs.Groups{{Name: "a", VIPs: []netip.Addr{a.Addr()}, Everywhere: true}, {Name: "b", VIPs: []netip.Addr{b.Addr()}, Everywhere: true}},
		Services: []ipvs.Service{service(a, missed), service(b, reached)},
	}.Table()
	if err != nil {
		t.Fatal(err)
	}
	if got := asideFor(table, []netip.AddrPort{missed}); len(got) != 1 || got[a.Addr()] == "" {
		t.Errorf("stands aside for %v, want only %s", got, a.Addr())
	}
}
