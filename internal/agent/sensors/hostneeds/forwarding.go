package hostneeds

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/forwarding"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/needs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// forwarding looks for servers whose replies this host would drop.
func (l *look) forwarding(n needs.Need) needs.Result {
	global := l.sysctl(forwarding.Path(n.Family))
	if n.Family == ipvs.IPv6 && isOn(global) {
		return met
	}

	var lost []needs.Server
	var closed host.Link // on which the replies of the first of them arrive
	unrouted := false
	for _, s := range n.Servers {
		// Without snat, a director that is a server replies past the owner.
		if l.route(s.Addr).Local || !n.SNAT && slices.Contains(l.Others, s.Addr) {
			continue
		}

		switch link, forwards := l.arrival(s, n.Family); {
		case forwards:
		case link.Name == "":
			unrouted = true
		default:
			if len(lost) == 0 {
				closed = link
			}
			lost = append(lost, s)
		}
	}

	name := forwarding.Sysctl(n.Family)
	switch {
	case len(lost) == 0 && (!unrouted || isOn(global)):
		return met
	case global == "":
		return l.offResult(n, needs.Noted, name, "cannot be read: this director may drop")
	case !n.SNAT && (len(lost) == 0 || l.mayBeDirectors(n, lost)):
		return l.offResult(n, needs.Noted, name, "is off: this director may drop")
	case len(lost) > 0 && isOn(global):
		name = sysctlName(interfacePath(n.Family, closed))
	}

	r := l.offResult(n, needs.Lacking, name, "is off: this director drops")
	if len(lost) > 0 && len(lost) < len(n.Servers) {
		services := slices.CompactFunc(lost, func(a, b needs.Server) bool { return a.Service == b.Service })
		r.Service = services[0].Service
		r.Object = r.Service.String()
		r.More = len(services) - 1
	}
	return r
}

// mayBeDirectors reports whether the lost servers of n may be the other directors, in a network of which the cluster knows
// nothing. This director is then one of the servers there.
func (l *look) mayBeDirectors(n needs.Need, lost []needs.Server) bool {
	isOwn := func(s needs.Server) bool { return l.route(s.Addr).Local && s.Addr != l.Config.Cluster.Address }
	return len(lost) <= len(l.Others) && slices.ContainsFunc(n.Servers, isOwn)
}

func (l *look) offResult(n needs.Need, state needs.State, sysctl, effect string) needs.Result {
	method := "masq"
	if n.SNAT {
		method = "snat"
	}

	r := ofServices(n, state, fault.NoForwarding, "%s needs %s, which %s the servers' answers", method, sysctl, effect)
	r.Sysctl = sysctl

	assignments := sysctl + "=1"
	if sysctl == forwarding.Sysctl(ipvs.IPv6) {
		assignments = l.keepAdvertisements() + assignments
	}
	r.Remedy = "run sysctl -w " + assignments + " on each director, and add it to a file in /etc/sysctl.d"
	return r
}

// keepAdvertisements returns the assignments that must precede IPv6 forwarding, each followed by a space. A kernel that
// forwards drops the routes from router advertisements, and lets their addresses expire, unless accept_ra is 2.
func (l *look) keepAdvertisements() (assignments string) {
	var links []host.Link
	if uplink := l.route(remoteClient6); uplink.Gateway.IsLinkLocalUnicast() { // as that of each advertisement is
		links = append(links, l.link(uplink.Index))
	}

	s, _ := l.snapshot() // without it, the default route is still kept
	for _, a := range s.Addresses {
		if addr := a.Prefix.Addr(); addr.Is6() && addr.IsGlobalUnicast() && a.Lifetime != host.Forever {
			links = append(links, l.link(a.Index))
		}
	}

	for _, link := range links {
		path := "net/ipv6/conf/" + link.Name + "/accept_ra"
		if assignment := sysctlName(path) + "=2 "; link.Name != "" && l.sysctl(path) == "1" && !strings.Contains(assignments, assignment) {
			assignments += assignment
		}
	}
	return assignments
}

// remoteClient6 is remoteClient for IPv6.
var remoteClient6 = netip.MustParseAddr("2001:db8:ffff::201")

// arrival returns the interface on which the replies of s most likely reach the owner, or the zero Link. The kernel
// forwards a packet if the interface of its arrival does, so any that they could take is enough.
func (l *look) arrival(s needs.Server, family ipvs.Family) (likeliest host.Link, forwards bool) {
	on := func(link host.Link) bool { return isOn(l.sysctl(interfacePath(family, link))) }

	var links []host.Link
	for _, network := range s.Networks {
		links = append(links, l.vipLink(network))
	}
	links = append(links, l.link(l.route(s.Addr).Index))
	links = slices.DeleteFunc(links, func(link host.Link) bool { return link.Name == "" })
	if slices.ContainsFunc(links, on) {
		return links[0], true
	}

	links = append(links, l.neighbourLinks(s.Addr)...)
	if len(links) == 0 {
		return host.Link{}, false
	}
	return links[0], slices.ContainsFunc(links, on)
}

// interfacePath returns the sysctl that lets one interface forward. For IPv6, Linux has it since 6.17.
func interfacePath(family ipvs.Family, link host.Link) string {
	if family == ipvs.IPv6 {
		return "net/ipv6/conf/" + link.Name + "/force_forwarding"
	}
	return "net/ipv4/conf/" + link.Name + "/forwarding"
}

// sysctlName returns a path as sysctl(8) takes it. The slashes must stay if the name of an interface has a dot.
func sysctlName(path string) string {
	if strings.Contains(path, ".") {
		return path
	}
	return strings.ReplaceAll(path, "/", ".")
}

func isOn(value string) bool { return value != "" && value != "0" }
