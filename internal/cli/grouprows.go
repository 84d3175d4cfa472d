package cli

import (
	"context"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
)

// askStatus returns the status with what each group's clients get, which an older agent does not say.
func askStatus(client *api.Client, ctx context.Context) (api.Status, error) {
	s, err := client.Status(ctx)
	if err != nil {
		return s, err
	}
	var report api.ServicesReport
	if s.Default == nil && s.Services > 0 && s.Serving != nil {
		// If this fails, the faults still tell of the services whose checks fail.
		report, _ = client.Services(ctx, api.ServicesQuery{Sort: api.OrderTrouble})
	}
	return clients.Complete(s, report.Services), nil
}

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
