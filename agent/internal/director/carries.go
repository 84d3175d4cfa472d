package director

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Carries reports whether the clients of a service of t come to this director. A firewall mark counts for the default group.
func (d *Director) Carries(t ipvs.Table, service ipvs.ServiceKey) bool {
	if group := t.AnycastOf(service.Addr); group != nil {
		return slices.ContainsFunc(d.publishedGroups(), func(g publishedGroup) bool { return g.Name == group.Name && g.State == api.GroupServing })
	}
	r := d.role.Get()
	id := r.Slots.Home(service.Addr)
	return r.Owns.Has(id) && d.role.Lease(id) > 0
}
