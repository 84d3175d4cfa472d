package impact

import (
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// WayBack says how to prepare a real server of s so that its replies reach the client.
func WayBack(s *ipvs.Service, server ipvs.Destination, client string) string {
	host, virtual := server.Addr.Addr(), "the virtual address"
	if s.Key.FWMark == 0 {
		virtual = s.Key.Addr.String()
	}
	if !s.SNAT.IsZero() {
		sources := shorten.SomeOf(s.SourceAddresses())
		if s.SNAT.IsPool() {
			sources = "each of " + sources
		}
		return fmt.Sprintf("on %s, check the route to %s, that no firewall drops that source, and that the host does not have that address itself", host, sources)
	}
	hide := "" // a server that answers ARP for the VIP takes all clients past the directors
	if s.Key.Family == ipvs.IPv4 {
		hide = "first set net.ipv4.conf.all.arp_ignore=1 and arp_announce=2, then "
	}
	switch server.Forward {
	case ipvs.Masq:
		remedy := fmt.Sprintf("on %s, route packets to %s through a virtual address of the directors", host, client)
		if allowsSNAT(s) {
			remedy += ", or give the service snat"
		}
		return remedy
	case ipvs.Tunnel:
		filter := "" // the kernel uses the higher of the two values
		if s.Key.Family == ipvs.IPv4 {
			filter = " with rp_filter=0 and net.ipv4.conf.all.rp_filter=0, both from a file in /etc/sysctl.d"
		}
		return fmt.Sprintf("on %s, %sset up the tunnel interface%s, add %s to it or to lo, and check the route to %s", host, hide, filter, virtual, client)
	}
	return fmt.Sprintf("on %s, %sadd %s to lo, and check the route to %s", host, hide, virtual, client)
}
