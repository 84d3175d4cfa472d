package impact

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// takenOver returns the addresses that the change may take from another load balancer: those that already have services.
//
// If the table has left all VIPs to that balancer so far, the change that ends this also brings those without a service
// of their own, such as a gateway, or the addresses behind a firewall mark. Only a real server's is still a mistake.
func (q Question) takenOver() map[netip.Addr]bool {
	taken := serviceAddresses(q.before)
	hasMarks := taken[netip.Addr{}]
	takesServices := hasMarks || slices.ContainsFunc(q.Added, func(v ipvs.VIP) bool { return taken[v.Prefix.Addr()] })
	if !takesServices || !q.before.ListsVIPs() || len(q.before.OwnedVIPs()) > 0 {
		return taken
	}

	servers := map[netip.Addr]bool{}
	for s := range q.before.Services() {
		for _, d := range s.Destinations {
			servers[d.Addr.Addr()] = true
		}
	}
	for _, v := range q.Added {
		if a := v.Prefix.Addr(); !servers[a] {
			taken[a] = true
		}
	}
	return taken
}
