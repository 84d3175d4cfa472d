package impact

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// lostRoutes warns of the VIPs that stay, but lose a route or the last rule for a table. An entry of another VIP with the
// same owner does as well, and so does a route in a table that a rule leads to.
func lostRoutes(before, after ipvs.Table) []api.Warning {
	if before.SameVIPs(after) || !before.ListsVIPs() && len(before.Owned()) == 0 {
		return nil
	}
	type place struct {
		group string
		table uint32
	}
	var w warnings
	has := after.AllVIPs()
	routes, selected := map[place][]netip.Prefix{}, map[place]bool{}
	for _, v := range has {
		group := ownerOf(after, v.Prefix.Addr())
		for _, r := range v.Routes.Items() {
			to, table, _ := r.Key(v.Prefix.Addr())
			routes[place{group, table}] = append(routes[place{group, table}], to)
		}
		for _, r := range v.Rules.Items() {
			selected[place{group, r.Table}] = true
		}
	}
	ruled := map[string][]netip.Prefix{}
	for p := range selected {
		ruled[p.group] = append(ruled[p.group], routes[p]...)
	}
	for _, v := range before.OwnedVIPs() {
		a, group := v.Prefix.Addr(), ownerOf(after, v.Prefix.Addr())
		if _, stays := find(has, a); !stays {
			continue
		}
		lose := func(format string, what any) {
			w.add(a, api.Warning{Code: LostRoute, Message: "the change removes " + fmt.Sprintf(format, what) + ", so clients may get no answer"})
		}
		for _, r := range v.Routes.Items() {
			to, table, _ := r.Key(a)
			covers := func(p netip.Prefix) bool { return p.Bits() <= to.Bits() && p.Contains(to.Addr()) }
			if !slices.ContainsFunc(routes[place{group, table}], covers) && !slices.ContainsFunc(ruled[group], covers) {
				lose("the route to %s", r.To)
			}
		}
		rules := v.Rules.Items()
		if i := slices.IndexFunc(rules, func(r ipvs.Rule) bool { return !selected[place{group, r.Table}] }); i >= 0 {
			lose("the last rule for table %d", rules[i].Table)
		}
	}
	return w.list("VIP")
}
