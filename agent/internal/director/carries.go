package director

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Carries reports whether clients of a service of t may come to this director.
func (d *Director) Carries(t ipvs.Table, service ipvs.ServiceKey) bool {
	// A firewall mark may stand for any address of its family.
	marked := func(g ipvs.Group) bool {
		i := slices.IndexFunc(g.VIPs, func(a netip.Addr) bool { return ipvs.FamilyOf(a) == service.Family })
		return i >= 0 && d.draws(t, g.VIPs[i])
	}
	return d.draws(t, service.Addr) || service.FWMark != 0 && slices.ContainsFunc(t.Groups(), marked)
}

// draws reports whether the packets for an address come to this director. One that is in no group counts for default.
func (d *Director) draws(t ipvs.Table, a netip.Addr) bool {
	if group := t.AnycastOf(a); group != nil {
		return slices.ContainsFunc(d.publishedGroups(), func(g publishedGroup) bool { return g.Name == group.Name && g.State == api.GroupServing })
	}
	r := d.role.Get()
	id := r.Slots.Home(a)
	return r.Owns.Has(id) && d.role.Lease(id) > 0
}
