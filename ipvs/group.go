package ipvs

import (
	"net/netip"
	"slices"
)

// A Group is a set of virtual addresses that routers send to several directors at once (anycast). They are not among
// Table.VIPs, which the active director holds alone.
type Group struct {
	Name       string
	VIPs       []netip.Addr // sorted in a Table
	Everywhere bool         // must be true: groups with a single owner do not exist yet
	ServeOne   bool         // serve: one. Routers prefer the active director, and the others are in reserve
	NoFallback bool         // fallback: none. A director that does not serve announces nothing
}

// Equal reports whether g and o are equal, including the order of their addresses.
func (g Group) Equal(o Group) bool {
	return g.Name == o.Name && slices.Equal(g.VIPs, o.VIPs) && g.Everywhere == o.Everywhere && g.ServeOne == o.ServeOne && g.NoFallback == o.NoFallback
}

// Groups are the groups of a table, sorted by name. An address is in at most one. The document form is a mapping from names.
type Groups []Group

// Equal reports whether g and o are equal, including their order.
func (g Groups) Equal(o Groups) bool { return slices.EqualFunc(g, o, Group.Equal) }

// Groups returns the groups. They must not be modified.
func (t Table) Groups() Groups { return t.groups }

// GroupOf returns the group that has the address, or nil. It must not be modified.
func (t Table) GroupOf(a netip.Addr) *Group {
	for i, g := range t.groups {
		if _, found := slices.BinarySearchFunc(g.VIPs, a, netip.Addr.Compare); found {
			return &t.groups[i]
		}
	}
	return nil
}
