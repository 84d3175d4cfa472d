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
	addresses []netip.Addr // the VIPs outside groups
	fresh     []netip.Addr // those that were added only a moment ago
	networks  int          // of the addresses
	bare      []netip.Addr // the VIPs without a service, also those of groups

	services int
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
func outlineOf(table ipvs.Table, effective ipvs.Effective, settled ipvs.Table, revision uint64) outline {
	o := outline{revision: revision, services: table.Len()}
	vips, networks := table.VIPs(), map[string]bool{}
	for _, v := range vips {
		networks[v.Network] = true
	}
	o.addresses, o.networks = addressesOf(vips), len(networks)
	if !table.SameVIPs(settled) {
		o.fresh = without(o.addresses, addressesOf(settled.VIPs()))
	}
	var served []netip.Addr
	marks := false // a firewall mark may stand for any address
	for s := range table.Services() {
		served, marks = append(served, s.Key.Addr), marks || s.Key.FWMark != 0
		if len(s.Destinations) == 0 {
			o.empty.add(s)
		} else if e := effective.Table().Service(s.Key); e == nil || !slices.ContainsFunc(e.Destinations, func(d ipvs.Destination) bool { return d.Weight > 0 }) {
			o.closed.add(s)
		} else if v := effective.Verdicts().Of(s.Key); len(v.Shares) > 0 {
			if standing := s.Standing(v, effective.Drains()); standing.Ignored && standing.Healthy == 0 {
				o.ignored++
			}
		}
	}
	if !marks {
		all := slices.Clone(o.addresses)
		for _, g := range table.Groups() {
			all = append(all, g.VIPs...)
		}
		o.bare = without(all, slices.Compact(served))
	}
	return o
}

func addressesOf(vips []ipvs.VIP) []netip.Addr {
	list := make([]netip.Addr, len(vips))
	for i, v := range vips {
		list[i] = v.Prefix.Addr()
	}
	return list
}
