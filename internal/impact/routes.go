package impact

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// lostRoutes warns of the VIPs that stay, but lose a route or the last rule for a table. An entry of another VIP does
// as well, and so does a route in a table that a rule leads to.
func lostRoutes(before, after ipvs.Table) []api.Warning {
	if !before.ListsVIPs() || before.SameVIPs(after) {
		return nil
	}
	var w warnings
	has := after.AllVIPs()
	routes, selected := map[uint32][]netip.Prefix{}, map[uint32]bool{} // by table
	for _, v := range has {
		for _, r := range v.Routes.Items() {
			to, table, _ := r.Key(v.Prefix.Addr())
			routes[table] = append(routes[table], to)
		}
		for _, r := range v.Rules.Items() {
			selected[r.Table] = true
		}
	}
	var ruled []netip.Prefix
	for table := range selected {
		ruled = append(ruled, routes[table]...)
	}
	for _, v := range before.VIPs() {
		a := v.Prefix.Addr()
		if _, stays := find(has, a); !stays {
			continue
		}
		lose := func(format string, what any) {
			w.add(a, api.Warning{Code: LostRoute, Message: "the change removes " + fmt.Sprintf(format, what) + ", so clients may get no answer"})
		}
		for _, r := range v.Routes.Items() {
			to, table, _ := r.Key(a)
			covers := func(p netip.Prefix) bool { return p.Bits() <= to.Bits() && p.Contains(to.Addr()) }
			if !slices.ContainsFunc(routes[table], covers) && !slices.ContainsFunc(ruled, covers) {
				lose("the route to %s", r.To)
			}
		}
		rules := v.Rules.Items()
		if i := slices.IndexFunc(rules, func(r ipvs.Rule) bool { return !selected[r.Table] }); i >= 0 {
			lose("the last rule for table %d", rules[i].Table)
		}
	}
	return w.list("VIP")
}
