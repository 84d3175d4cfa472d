package director

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Carries reports whether clients of a service of t may come to this director.
func (d *Director) Carries(t ipvs.Table, service ipvs.ServiceKey) bool {
	if service.FWMark == 0 {
		return d.Draws(t, service.Addr)
	}
	return slices.ContainsFunc(clients.GroupsOf(t)(service), func(name string) bool {
		// The zero address is in no group.
		var a netip.Addr
		if i := slices.IndexFunc(t.Groups(), func(g ipvs.Group) bool { return g.Name == name }); i >= 0 {
			a = t.Groups()[i].VIPs[0]
		}
		return d.Draws(t, a)
	})
}

// Draws reports whether the packets for an address come to this director. One that is in no group counts for default.
func (d *Director) Draws(t ipvs.Table, a netip.Addr) bool {
	if group := t.AnycastOf(a); group != nil {
		return slices.ContainsFunc(d.publishedGroups(), func(g publishedGroup) bool { return g.Name == group.Name && g.State == api.GroupServing })
	}
	r := d.role.Get()
	id := r.Slots.Home(a)
	return r.Owns.Has(id) && d.role.Lease(id) > 0
}
