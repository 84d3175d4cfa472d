package status

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// An outline is what the judgement needs to know about the table.
type outline struct {
	revision  uint64
	addresses []netip.Addr       // the VIPs outside groups, except those that wait
	fresh     []netip.Addr       // those that were added only a moment ago
	networks  int                // of the addresses
	bare      []netip.Addr       // the VIPs without a service, also those of groups
	waiting   []netip.Addr       // the VIPs that are changing groups
	changed   bool               // the VIPs or their groups were different a moment ago
	owned     map[string]outline // of the groups with one owner: their addresses, and the number of their services
	anycast   map[string]int     // the number of services of each other group

	services int
	grouped  int          // they are at an address of a group
	closed   someServices // they have destinations, but none gets new connections
	ignored  int          // no server passes its checks, so all get connections
	empty    someServices // they have no destination
}

type someServices struct {
	first string
	count int
}

func (s *someServices) add(service *ipvs.Service) {
	if s.count++; s.count == 1 {
		s.first = cmp.Or(service.Name, service.Key.String())
	}
}

func (s someServices) String() string { return shorten.AndMore(s.first, s.count) }

// outlineOf describes the operator's table. effective is what the kernels get, and settled the table of a moment ago.
// waiting are the sorted addresses that are changing groups.
func outlineOf(table ipvs.Table, effective ipvs.Effective, settled ipvs.Table, revision uint64, waiting []netip.Addr) outline {
	changed := !table.SameVIPs(settled)
	place := func(vips []ipvs.VIP, group *ipvs.Group) outline {
		o, networks := outline{revision: revision, changed: changed}, map[string]bool{}
		for _, v := range vips {
			if _, waits := slices.BinarySearchFunc(waiting, v.Prefix.Addr(), netip.Addr.Compare); waits {
				o.waiting = append(o.waiting, v.Prefix.Addr())
			} else {
				o.addresses, networks[v.Network] = append(o.addresses, v.Prefix.Addr()), true
			}
		}
		if o.networks = len(networks); changed && group == nil {
			o.fresh = without(o.addresses, addressesOf(settled.VIPs()))
		} else if changed {
			o.fresh = slices.DeleteFunc(slices.Clone(o.addresses), func(a netip.Addr) bool { was := settled.GroupOf(a); return was != nil && was.Name == group.Name })
		}
		return o
	}
	o := place(table.VIPs(), nil)
	o.services, o.owned, o.anycast = table.Len(), map[string]outline{}, map[string]int{}
	var served []netip.Addr
	marks := map[ipvs.Family]int{} // a firewall mark may stand for any address of its family
	services, pools := map[string]int{}, map[ipvs.SNAT]bool{}
	for s := range table.Services() {
		if served = append(served, s.Key.Addr); s.Key.FWMark != 0 {
			marks[s.Key.Family]++
		} else if g := table.GroupOf(s.Key.Addr); g != nil {
			o.grouped++
			services[g.Name]++
		}
		if s.SNAT.Address.IsValid() && !pools[s.SNAT] {
			served, pools[s.SNAT] = append(served, s.SNAT.Addresses()...), true
		}
		switch {
		case len(s.Destinations) == 0:
			o.empty.add(s)
		case isClosed(s, effective):
			o.closed.add(s)
		case ignoresChecks(s, effective):
			o.ignored++
		}
	}
	all := slices.Concat(o.addresses, o.waiting)
	for _, g := range table.Groups() {
		part := place(g.Detailed(), &g)
		part.services = services[g.Name]
		for family, count := range marks {
			if slices.ContainsFunc(g.VIPs, func(a netip.Addr) bool { return ipvs.FamilyOf(a) == family }) {
				part.services += count
			}
		}
		if all, o.waiting = append(all, g.VIPs...), append(o.waiting, part.waiting...); g.Everywhere {
			o.anycast[g.Name] = part.services
		} else {
			o.owned[g.Name] = part
		}
	}
	o.bare = without(slices.DeleteFunc(all, func(a netip.Addr) bool { return marks[ipvs.FamilyOf(a)] > 0 }), slices.Compact(served))
	return o
}

// isClosed reports whether no destination of s gets new connections.
func isClosed(s *ipvs.Service, effective ipvs.Effective) bool {
	e := effective.Table().Service(s.Key)
	return e == nil || !slices.ContainsFunc(e.Destinations, func(d ipvs.Destination) bool { return d.Weight > 0 })
}

// ignoresChecks reports whether all servers of s get connections, because none passes its checks.
func ignoresChecks(s *ipvs.Service, effective ipvs.Effective) bool {
	v := effective.Verdicts().Of(s.Key)
	if len(v.Shares) == 0 {
		return false
	}
	standing := s.Standing(v, effective.Drains())
	return standing.Ignored && standing.Healthy == 0
}

func addressesOf(vips []ipvs.VIP) []netip.Addr {
	list := make([]netip.Addr, len(vips))
	for i, v := range vips {
		list[i] = v.Prefix.Addr()
	}
	return list
}
