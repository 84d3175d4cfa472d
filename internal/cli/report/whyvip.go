package report

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// whyVIPTimeout lets a busy kernel list its connections for 3 s for each of api.MaxWhyServices.
const whyVIPTimeout = 40 * time.Second

// whyAt explains what a client finds at an address without a port. It asks about each port.
func whyAt(ctx context.Context, cmd *cobra.Command, client *apiclient.Client, from, vip netip.Addr) (api.Why, error) {
	keys, err := portsAt(ctx, client, vip)
	if err != nil {
		return api.Why{}, err
	}

	if len(keys) == 0 { // the agent may know where programs listen, or a service for a firewall mark that has the client
		why, err := client.Why(ctx, api.WhyQuery{Client: from})
		why.Services = slices.DeleteFunc(why.Services, func(s api.WhyService) bool { return s.Service.FWMark == 0 })
		return why, err
	}
	if rest := keys[min(len(keys), api.MaxWhyServices):]; len(rest) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "note: why examines at most %d services; ask for the others by their keys: %s\n", api.MaxWhyServices, session.JoinFirst(rest, len(rest)))
		keys = keys[:api.MaxWhyServices]
	}

	var all api.Why
	for _, key := range keys {
		why, err := client.Why(ctx, api.WhyQuery{Client: from, Service: &key})
		if err != nil {
			return api.Why{}, err
		}
		why.Services = append(all.Services, why.Services...)
		why.Missing = cmp.Or(all.Missing, why.Missing)
		all = why
	}
	return all, nil
}

// portsAt returns, sorted, the services at an address, and the ports of programs that have had clients there lately. A service
// for a firewall mark may have taken those clients, so it counts too. It fails for an address that the table does not have.
func portsAt(ctx context.Context, client *apiclient.Client, vip netip.Addr) (keys []ipvs.ServiceKey, err error) {
	view, err := client.Table(ctx, false)
	if err != nil {
		return nil, err
	}

	var marks []ipvs.ServiceKey
	for s := range view.Table.Services() {
		switch {
		case s.Key.Addr == vip:
			keys = append(keys, s.Key)
		case s.Key.FWMark != 0 && s.Key.Family == ipvs.FamilyOf(vip):
			marks = append(marks, s.Key)
		}
	}
	if len(keys) == 0 && !impact.IsVIP(view.Table, vip) {
		return nil, fmt.Errorf("%s is not a VIP, and has no service; to see the VIPs, run: ipvs-ha vip list", vip)
	}

	status, err := client.Status(ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range status.Nodes {
		for _, p := range cmp.Or(n.Measurement, &api.Measurement{}).Ports {
			switch {
			case p.Address.Addr() != vip:
			case p.Service != ipvs.ServiceKey{}:
				keys = append(keys, p.Service)
			case p.State == api.ClientsServed && len(marks) > 0: // that no program listens would be a false cause
				keys = append(keys, marks...)
			default:
				keys = append(append(keys, marks...), p.Key())
			}
		}
	}
	slices.SortFunc(keys, ipvs.ServiceKey.Compare)
	return slices.Compact(keys), nil
}
