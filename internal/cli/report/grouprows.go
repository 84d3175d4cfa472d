package report

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// groupsOf returns the groups as the page lists them: default is the first, if it has VIPs.
func groupsOf(s api.Status) []api.GroupSummary {
	if s.VIPCount == 0 || s.Default == nil {
		return slices.Clone(s.Groups)
	}
	return append([]api.GroupSummary{*s.Default}, s.Groups...)
}

// rowsShowVIPs reports whether the groups' rows name every VIP with its holder.
func rowsShowVIPs(s api.Status) bool {
	return !slices.ContainsFunc(groupsOf(s), func(g api.GroupSummary) bool {
		astray := func(v api.VIPState) bool {
			return slices.Contains(g.VIPs, v.Address.Addr()) && !slices.Equal(v.Holders, g.Serving)
		}
		return !g.OneOwner || g.VIPCount > 1 || slices.ContainsFunc(s.VIPs, astray)
	})
}
