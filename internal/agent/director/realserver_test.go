package director

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestRealServer changes a table and the addresses of a director, and checks for which VIPs the
// director is a real server.
func TestRealServer(t *testing.T) {
	addrs := func(list ...string) (all []netip.Addr) {
		for _, s := range list {
			all = append(all, netip.MustParseAddr(s))
		}
		return all
	}
	service := func(address string, forward ipvs.Forward, servers ...string) ipvs.Service {
		s := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort(address)), Scheduler: "rr"}
		for _, server := range servers {
			s.Destinations = append(s.Destinations, ipvs.Destination{Addr: netip.MustParseAddrPort(server), Forward: forward, Weight: 1})
		}
		return s
	}
	web := service("10.9.0.100:80", ipvs.DRoute, "10.9.0.11:80", "10.9.0.12:80")
	mail := service("10.9.0.101:25", ipvs.Masq, "10.9.0.11:25")
	web6 := service("[2001:db8::100]:80", ipvs.Tunnel, "[2001:db8::11]:80")
	marked := ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, 7), Scheduler: "rr", Destinations: web.Destinations}
	own := addrs("10.9.0.11", "192.0.2.1", "2001:db8::11")
	var r realServer
	for _, step := range []struct {
		name    string
		table   ipvs.Table
		own     []netip.Addr
		vips    []netip.Addr
		servers []netip.Addr
	}{
		{"before the addresses are known", ipvs.TableOf(web), nil, nil, nil},
		{"droute", ipvs.TableOf(web, mail), own, addrs("10.9.0.100"), addrs("10.9.0.11")},
		{"both families", ipvs.TableOf(web, mail, web6), own, addrs("10.9.0.100", "2001:db8::100"), addrs("10.9.0.11", "2001:db8::11")},
		{"masq", ipvs.TableOf(mail), own, nil, nil},
		{"a mark, which any VIP may lead to", ipvs.TableOf(mail, marked), own, addrs("10.9.0.101"), addrs("10.9.0.11")},
		{"no real server", ipvs.TableOf(web, mail), addrs("10.9.0.13"), nil, nil},
	} {
		r.update(step.table, step.own)
		if diff := cmp.Diff([][]netip.Addr{step.vips, step.servers}, [][]netip.Addr{r.vips, r.servers}, cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); diff != "" {
			t.Errorf("%s (-want +got):\n%s", step.name, diff)
		}
		got := r.withService(step.table)
		if !got.Same(r.withService(step.table)) || !got.SameVIPs(step.table) {
			t.Errorf("%s: the table or its VIPs change without a reason", step.name)
		}
		if added := got.Len() - step.table.Len(); added != len(step.servers) {
			t.Errorf("%s: %d services were added, want %d", step.name, added, len(step.servers))
		}
	}
}
