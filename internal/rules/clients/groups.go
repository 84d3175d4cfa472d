package clients

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// GroupsOf returns a function that gives the groups for which a service of t counts. A firewall mark may stand for any
// address of its family, so it counts for each group that has one.
func GroupsOf(t ipvs.Table) func(ipvs.ServiceKey) []string {
	marked := map[ipvs.Family][]string{}
	return func(key ipvs.ServiceKey) []string {
		if key.FWMark == 0 {
			return []string{t.GroupName(key.Addr)}
		}
		if marked[key.Family] == nil {
			marked[key.Family] = groupsWith(t, key.Family)
		}
		return marked[key.Family]
	}
}

func groupsWith(t ipvs.Table, family ipvs.Family) (names []string) {
	fits := func(a netip.Addr) bool { return ipvs.FamilyOf(a) == family }
	for _, g := range t.Groups() {
		if slices.ContainsFunc(g.VIPs, fits) {
			names = append(names, g.Name)
		}
	}

	if len(names) == 0 || slices.ContainsFunc(t.VIPs(), func(v ipvs.VIP) bool { return fits(v.Prefix.Addr()) }) {
		names = append(names, api.DefaultGroup)
	}
	return names
}
