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

// Knowing returns q with the results of the health checks before the change.
func (q Question) Knowing(checked ipvs.Effective) Question {
	q.checked = checked
	return q
}

// unproven returns, by address, a service that would refuse all clients because no server passes its commands. No kernel
// of the cluster has shown which servers the other load balancer uses, so the service cannot keep those. The zero address
// stands for firewall marks.
func (q Question) unproven() map[netip.Addr]ipvs.ServiceKey {
	isCommand := func(name string) bool {
		check, _ := q.before.Checks().Find(name)
		return check.Exec != nil
	}

	found := map[netip.Addr]ipvs.ServiceKey{}
	for s := range q.before.Services() {
		standing := s.Standing(q.checked.Verdicts().Of(s.Key), q.checked.Drains())
		refuses := standing.Servers > 0 && standing.Healthy == 0 && !standing.Ignored
		runsCommand := func(d ipvs.Destination) bool { return slices.ContainsFunc(s.ChecksOf(d).List(), isCommand) }
		if refuses && slices.ContainsFunc(s.Destinations, runsCommand) {
			found[s.Key.Addr] = s.Key
		}
	}
	return found
}
