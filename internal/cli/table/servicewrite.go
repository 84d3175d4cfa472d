package table

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/vipedit"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A serviceEdit is what service add or service set does to a service and its destinations.
type serviceEdit struct {
	before   *ipvs.Service // nil: the service is new
	revision *uint64       // nil: nothing was read
	after    ipvs.Service
}

// writeService commits e in one write with the check and the VIPs that f asks for.
func writeService(ctx context.Context, o *session.Options, cmd *cobra.Command, client *apiclient.Client, f *serviceFlags, e serviceEdit) error {
	wantsVIP := e.before == nil && f.vip && !cmd.Flags().Changed("add-vip") && checkCanBeVIP(e.after.Key) == nil
	var view api.TableView
	if f.check.isGiven() || f.addVIP || wantsVIP {
		var err error
		if view, err = client.Table(ctx, false); err != nil {
			return err
		}
	}
	var settings []ipvs.Change
	var additions []string
	if f.check.isGiven() {
		missing, err := f.check.attach(cmd, &e.after, view.Table.Checks())
		if err != nil {
			return err
		}
		if missing != nil {
			checks := append(ipvs.Checks{*missing}, view.Table.Checks()...)
			settings = append(settings, ipvs.Change{Op: ipvs.SetChecks, Checks: &checks})
			additions = append(additions, "check "+missing.Name+" added")
		}
	}

	var vips []ipvs.Change
	var added []netip.Addr
	var err error
	switch {
	case f.addVIP:
		vips, added, err = vipedit.ForService(view.Table, &e.after)
	case wantsVIP:
		vips, added, err = missingVIPs(ctx, client, view.Table, &e.after)
	}
	if err != nil {
		return err
	}
	settings = append(settings, vips...)
	// The report of a changed group names its new VIPs.
	if len(added) > 0 && view.Table.GroupOf(e.after.Key.Addr) == nil {
		additions = append(additions, impact.Describe(&api.VIPChange{Added: added}))
	}

	// A write that keeps nothing of that read need not fail beside other writers. The earlier of two reads guards both.
	if f.check.isGiven() || len(settings) > 0 {
		e.revision = cmp.Or(e.revision, &view.Revision)
	}
	changes, detail := e.changes(additions)
	changes = append(settings, changes...)
	err = o.WriteWith(ctx, cmd, client, api.Write{Changes: changes, IfRevision: e.revision}, detail)

	if err == nil && wantsVIP && view.Table.LeavesVIPs() { // the agent warns only if the table has VIPs
		fmt.Fprintf(cmd.ErrOrStderr(), "ipvs-ha: warning: service %s: no director takes the address, because the table has vips: []; add it with ipvs-ha vip add, unless another program provides it\n", e.after.Key)
	}
	if api.KindOf(err) == api.Refused && wantsVIP && e.after.SNAT.IsZero() && strings.Contains(err.Error(), "VIP "+e.after.Key.Addr.String()+":") {
		return api.NewProblem(api.Refused, session.ErrorText(err)+"\nif another program provides the address, add --vip=false instead")
	}
	mayAddVIP := f.vip && !f.addVIP && len(vips) == 0
	if api.KindOf(err) == api.Invalid && mayAddVIP && lacksOnlyVIPs(ctx, client, &e.after, changes) {
		return api.NewProblem(api.Invalid, session.ErrorText(err)+"\nto add the VIP in the same change, an operator without limits can repeat the command with --add-vip")
	}
	if api.KindOf(err) == api.Forbidden && len(settings) > 0 {
		return api.NewProblem(api.Forbidden, session.ErrorText(err)+"\nthe command needs a new check or VIP, which only an operator without limits may add")
	}
	return err
}

// changes returns the changes of e, and their description, which ends with more.
func (e serviceEdit) changes(more []string) (changes []ipvs.Change, detail string) {
	key := e.after.Key
	bare := e.after
	bare.Destinations = nil
	if e.before == nil {
		changes, _ = serverChanges(&ipvs.Service{Key: key}, e.after.Destinations)
		detail = strings.Join(slices.Insert(more, 0, key.String()+" added"+withDestinations(e.after.Destinations)), "; ")
		return slices.Insert(changes, 0, ipvs.Change{Op: ipvs.AddService, Key: key, Service: &bare}), detail
	}
	changes, parts := serverChanges(e.before, e.after.Destinations)
	former := *e.before
	former.Destinations = nil
	if fields := impact.ChangedFields(former, bare.Normalize()); fields != "" {
		parts = slices.Insert(parts, 0, fields)
	}
	detail = key.String() + ": " + strings.Join(append(parts, more...), "; ")
	return slices.Insert(changes, 0, ipvs.Change{Op: ipvs.SetService, Key: key, Service: &bare}), detail
}

// serverChanges returns the changes that give s the destinations in want, and a text for each kind of change.
func serverChanges(s *ipvs.Service, want []ipvs.Destination) (changes []ipvs.Change, parts []string) {
	byVerb := map[string][]netip.AddrPort{}
	stays := map[netip.AddrPort]bool{}
	for _, d := range want {
		stays[d.Addr] = true
	}
	for _, d := range s.Destinations {
		if !stays[d.Addr] {
			changes = append(changes, ipvs.Change{Op: ipvs.DeleteDestination, Key: s.Key, Address: d.Addr})
			byVerb["deleted"] = append(byVerb["deleted"], d.Addr)
		}
	}
	otherMethod := 0
	for _, d := range want {
		switch old, found := s.Destination(d.Addr); {
		case !found:
			changes = append(changes, ipvs.Change{Op: ipvs.AddDestination, Key: s.Key, Destination: &d})
			byVerb["added"] = append(byVerb["added"], d.Addr)
		case old != d:
			changes = append(changes, ipvs.Change{Op: ipvs.SetDestination, Key: s.Key, Destination: &d})
			if old.Forward != d.Forward {
				otherMethod++
			}
			if old.Name != d.Name || old.Backup != d.Backup {
				byVerb["changed"] = append(byVerb["changed"], d.Addr)
			}
		}
	}
	if otherMethod > 0 {
		parts = append(parts, fmt.Sprintf("forward is now %s for %d of %d destinations", want[0].Forward, otherMethod, len(want)))
	}
	for _, verb := range []string{"added", "changed", "deleted"} {
		if list := byVerb[verb]; len(list) > 0 {
			parts = append(parts, session.JoinFirst(list, len(list))+" "+verb)
		}
	}
	return changes, parts
}
