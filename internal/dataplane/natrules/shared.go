package natrules

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// sharedElements gives add the elements for the TCP services with SNAT that may have a server's port in common with another
// service. A list counts from its first port to its last.
func sharedElements(t ipvs.Table, add func(element)) {
	type use struct {
		ipvs.PortRange
		by *ipvs.Service
	}
	servers := map[netip.Addr][]use{}
	for s := range t.Services() {
		if !s.Key.Has(ipvs.TCP) {
			continue
		}
		ranges := s.Key.PortRanges()
		for _, d := range s.Destinations {
			ports := ipvs.PortRange{First: d.Addr.Port(), Last: d.Addr.Port()}
			if s.Key.IsList() {
				ports = ipvs.PortRange{First: ranges[0].First, Last: ranges[len(ranges)-1].Last}
			}
			servers[d.Addr.Addr()] = append(servers[d.Addr.Addr()], use{ports, s})
		}
	}
	shared := map[*ipvs.Service]bool{}
	for _, uses := range servers {
		slices.SortFunc(uses, func(a, b use) int { return cmp.Compare(a.First, b.First) })
		furthest := uses[0]
		for _, u := range uses[1:] {
			if u.First <= furthest.Last {
				shared[u.by], shared[furthest.by] = true, true
			}
			if u.Last > furthest.Last {
				furthest = u
			}
		}
	}
	for s := range shared {
		if k := s.Key; !s.SNAT.IsZero() {
			familyOf(k.Family).shared.elements(k.Addr, k, k.PortRanges(), "", add)
		}
	}
}
