package table

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/vipedit"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const addVIPHelp = `If the table lists its VIPs, the service's address and those of --snat join the list in the same
change. The command only warns instead if the list is empty, if a director has the address
already, or if your token is limited. If another program provides the address, give --vip=false.
An address that is a VIP already keeps its group and its settings.`

// checkCanBeVIP returns an error if --add-vip cannot work for a service.
func checkCanBeVIP(key ipvs.ServiceKey) error {
	if key.FWMark != 0 {
		return session.Usagef("--add-vip: %s has no address; leave out the flag, and run: ipvs-ha vip add ADDRESS", key)
	}
	alone := ipvs.VIPs{Listed: true, List: []ipvs.VIP{{Prefix: netip.PrefixFrom(key.Addr, key.Addr.BitLen())}}}
	if wrong, ok := errors.AsType[*ipvs.FieldError](alone.Validate()); ok {
		return session.Usagef("--add-vip: %s", wrong.Reason)
	}
	return nil
}

// lacksOnlyVIPs reports whether --add-vip would make the invalid changes of s valid.
func lacksOnlyVIPs(ctx context.Context, client *apiclient.Client, s *ipvs.Service, changes []ipvs.Change) bool {
	// Only source NAT is refused without its VIP.
	if s.SNAT.IsZero() || checkCanBeVIP(s.Key) != nil {
		return false
	}
	view, err := client.Table(ctx, false)
	if err != nil {
		return false
	}
	vips, _, err := vipedit.ForService(view.Table, s)
	if err != nil || len(vips) == 0 {
		return false
	}
	_, err = view.Table.Apply(append(vips, changes...)...)
	return err == nil
}

// missingVIPs returns the changes that add the VIPs which the new service s lacks in t, and their addresses. It returns
// none if the caller may not add them, or if the service is for an address that something else provides.
func missingVIPs(ctx context.Context, client *apiclient.Client, t ipvs.Table, s *ipvs.Service) ([]ipvs.Change, []netip.Addr, error) {
	changes, added, err := vipedit.ForService(t, s)
	if err != nil || len(changes) == 0 {
		return nil, nil, err
	}
	if t.ListsVIPs() && len(t.OwnedVIPs()) == 0 { // as during a takeover
		return nil, nil, nil
	}

	who, err := client.Whoami(ctx)
	if err != nil || len(who.Only) > 0 {
		return nil, nil, err
	}

	// The write itself is refused if a stranger has an address, or if no director can take it.
	plan, err := client.Plan(ctx, api.Proposal{Changes: changes})
	if api.KindOf(err) == api.Forbidden { // so is the write, whose refusal says more
		return nil, nil, nil
	}
	isProvided := func(w api.Warning) bool { return w.Code == impact.NodeAddress || w.Code == impact.InUse && !w.Blocks }
	if err != nil || slices.ContainsFunc(plan.Warnings, isProvided) {
		return nil, nil, err
	}
	return changes, added, nil
}

// noteUnusedVIP says if the address of a deleted service stays a VIP although no service has it.
func noteUnusedVIP(o *session.Options, cmd *cobra.Command, a netip.Addr) {
	_ = o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error { // the deletion has succeeded
		view, err := client.Table(ctx, false)
		if err != nil {
			return err
		}

		if slices.Contains(clients.Survey(view.Table, ipvs.Effective{})[view.Table.GroupName(a)].Bare, a) {
			fmt.Fprintf(cmd.ErrOrStderr(), "note: %s stays a VIP; if nothing else needs it, run: ipvs-ha vip delete %[1]s%s\n", a, session.ClusterFlags(cmd))
		}
		return nil
	})
}
