package impact

import (
	"cmp"
	"iter"
	"maps"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// sharedPort arises because IPVS finds the connection of an answer by its client and its server alone.
var sharedPort = Conflict{
	SharedPort, "another service with masq uses the same port of a server, so if a client reaches both from one port, one of its two connections breaks",
	"give both services snat, or each its own port on the server", false,
}

// sharingPorts returns those services without snat that share a port with another service on the host of one of the
// servers. It leaves out firewall marks, whose protocols and ports are unknown.
func sharingPorts(services iter.Seq[*ipvs.Service], servers []ipvs.Destination) map[ipvs.ServiceKey]Conflict {
	type span struct {
		first, last int // the protocol, then the port
		service     *ipvs.Service
	}
	hosts := map[netip.Addr][]span{}
	for _, d := range servers {
		if masq(d) {
			hosts[d.Addr.Addr()] = nil
		}
	}
	for s := range services {
		for _, d := range s.Destinations {
			spans, asked := hosts[d.Addr.Addr()]
			if !asked || !masq(d) || s.Key.FWMark != 0 {
				continue
			}
			ranges := []ipvs.PortRange{{First: d.Addr.Port(), Last: d.Addr.Port()}}
			if d.Addr.Port() == 0 {
				ranges = s.Key.PortRanges()
			}
			for _, p := range s.Key.Protocols() {
				if p == ipvs.UDP && s.Flags&ipvs.OnePacket != 0 { // IPVS keeps no connection
					continue
				}
				for _, r := range ranges {
					spans = append(spans, span{int(p)<<16 | int(r.First), int(p)<<16 | int(r.Last), s})
				}
			}
			hosts[d.Addr.Addr()] = spans
		}
	}
	sharing := map[ipvs.ServiceKey]Conflict{}
	for _, spans := range hosts {
		slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.first, b.first) })
		var farthest span
		for _, one := range spans {
			for _, s := range []*ipvs.Service{one.service, farthest.service} {
				if one.first <= farthest.last && one.service != farthest.service && s.SNAT.IsZero() {
					c := cmp.Or(sharing[s.Key], sharedPort)
					if !allowsSNAT(one.service) || !allowsSNAT(farthest.service) {
						c.Remedy = "give each service its own port or address on the server"
					}
					sharing[s.Key] = c
				}
			}
			if one.last > farthest.last {
				farthest = one
			}
		}
	}
	return sharing
}

// warnOfSharedPorts warns of the services that begin to share a server's port, also through a change of another service.
func warnOfSharedPorts(w *warnings, old, next ipvs.Table, near vicinity) {
	var servers []ipvs.Destination
	for have, want := range ipvs.Unshared(old, next) {
		servers = append(servers, newMasq(have, want)...)
	}
	if len(servers) == 0 {
		return
	}
	found := sharingPorts(near.services(next), servers)
	if len(found) == 0 {
		return
	}
	for k := range sharingPorts(near.services(old), servers) {
		delete(found, k)
	}
	for _, k := range slices.SortedFunc(maps.Keys(found), ipvs.ServiceKey.Compare) {
		w.add(k, found[k].warning())
	}
}

// newMasq returns the servers with masq that a service gains, or all of them if it gains or loses snat. Either may be nil.
func newMasq(have, want *ipvs.Service) (servers []ipvs.Destination) {
	if want == nil {
		return nil
	}
	for _, d := range want.Destinations {
		if masq(d) && (have == nil || have.SNAT.IsZero() != want.SNAT.IsZero() || !hasServer(have, d)) {
			servers = append(servers, d)
		}
	}
	return servers
}
