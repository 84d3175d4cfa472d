package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/vipedit"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// VIPCommand returns the command ipvs-ha vip.
func VIPCommand(o *session.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "vip",
		Short: "List, add or delete virtual addresses (VIPs)",
		Args:  cobra.NoArgs,
		RunE:  session.RequireSubcommand,
	}
	cmd.AddCommand(listVIPsCommand(o), addVIPsCommand(o), deleteVIPsCommand(o))
	return cmd
}

func listVIPsCommand(o *session.Options) *cobra.Command {
	var f session.Output
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the VIPs, and the directors that serve them",
		Long: `List the VIPs, and the directors that serve them. For an address of an anycast group, these are
the directors that serve the group. The list needs no leader.`,
		Example: `  ipvs-ha vip list
  ipvs-ha vip list -o name`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return session.Show(o, cmd, &f, (*apiclient.Client).VIPs, func(out io.Writer, list []api.VIPState) error {
				if f.Format == "name" {
					return session.PrintLines(out, list, func(v api.VIPState) string { return v.Address.Addr().String() })
				}
				return printVIPs(out, list)
			})
		},
	}
	f.Add(cmd, "table", "json", "yaml", "name")
	f.AddWatch(cmd)
	return cmd
}

func printVIPs(out io.Writer, list []api.VIPState) error {
	if len(list) == 0 {
		_, err := fmt.Fprintln(out, "the table has no VIPs; to add one, run: ipvs-ha vip add ADDRESS")
		return err
	}
	group := session.OptionalColumn(list, func(v api.VIPState) string { return v.Group })
	network := session.OptionalColumn(list, func(v api.VIPState) string { return v.Network })
	label := session.OptionalColumn(list, func(v api.VIPState) string { return v.Label })
	w := session.NewColumns(out)
	fmt.Fprintf(w, "VIP%s\tSERVICES\tSERVED BY\n", group("GROUP")+network("NETWORK")+label("LABEL"))
	for _, v := range list {
		fmt.Fprintf(w, "%s\t%d\t%s\n", session.PrefixText(v.Address)+group(cmp.Or(v.Group, api.DefaultGroup))+network(v.Network)+label(v.Label), v.Services, cmp.Or(session.Holders(v), "nobody"))
	}
	return w.Flush()
}

func addVIPsCommand(o *session.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "add ADDRESS[/LENGTH]...",
		Short: "Add VIPs, or change the given settings of existing ones",
		Long: `Add VIPs, or change the given settings of existing ones. The active director serves a VIP, which
is an unused address in the directors' subnet. An address that no director can take, or that
another host answers for, is refused unless you add --force.

By default, the addresses of the services are the VIPs. Another VIP turns them into a list,
which keeps them all. service add extends that list, but service delete leaves it alone.

--group puts the address into a group, whose owner need not be the active director. If the
address is outside the directors' subnets, or with --force, a new group is an anycast group,
unless you add --one-owner or a setting that anycast lacks, such as --prefer. An existing
group keeps its kind.

For routes and rules, and for the settings of an anycast group, use ipvs-ha edit.`,
		Example: `  ipvs-ha vip add 10.9.0.100
  ipvs-ha vip add 10.1.0.1/24 --network inside -m "gateway of the real servers"
  ipvs-ha vip add 192.0.2.6 192.0.2.7 --group edge
  ipvs-ha vip add 10.9.0.101 --group web --one-owner --prefer d2,d1 --failback 30s`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("interface") {
				return session.Usagef("vip add: each director's configuration names its own interfaces: leave out --interface for vip.interface, or use --network NAME for one in vip.networks")
			}
			given := func(flag string) *string {
				if f := cmd.Flag(flag); f.Changed {
					return new(f.Value.String())
				}
				return nil
			}
			r := vipedit.Request{Network: given("network"), Label: given("label"), Group: given("group")}
			if r.Group != nil && *r.Group == api.DefaultGroup {
				*r.Group = ""
			}
			if err := readOwnerFlags(cmd, &r); err != nil {
				return session.Usagef("vip add: %w", err)
			}
			var requests []vipedit.Request
			for _, arg := range args {
				p, err := typed.Prefix(arg)
				if err != nil {
					return session.Usagef("vip add: %w", err)
				}
				if r.Address, r.Bits = p.Addr(), 0; strings.Contains(arg, "/") {
					r.Bits = p.Bits()
				}
				alone := ipvs.VIP{Prefix: p, Network: cmd.Flag("network").Value.String(), Label: cmd.Flag("label").Value.String()}
				var wrong *ipvs.FieldError
				if errors.As(ipvs.VIPs{Listed: true, List: []ipvs.VIP{alone}}.Validate(), &wrong) {
					return session.Usagef("vip add: %s", wrong.Reason)
				}
				requests = append(requests, r)
			}
			return editVIPs(o, cmd, func(ctx context.Context, client *apiclient.Client, t ipvs.Table) ([]ipvs.Change, error) {
				changes, inferred, err := vipedit.AddInferring(t, requests, func(c []ipvs.Change) bool { return !o.Force && nobodyTakes(ctx, client, c) })
				if inferred {
					fmt.Fprintf(cmd.ErrOrStderr(), "note: %s cannot be an anycast group, so --one-owner is assumed; give that flag if you add --force\n", *r.Group)
				}
				return changes, err
			}, nil)
		},
	}
	cmd.Flags().String("network", "", "put the VIP on the interface that has this `name` in the directors' vip.networks (default: vip.interface)")
	cmd.Flags().String("label", "", "`label` of an IPv4 address, such as eth0:web")
	cmd.Flags().String("group", "", "put the address into this `group`, which is created if necessary; empty: into default")
	cmd.Flags().Bool("one-owner", false, "never make the new group an anycast group")
	cmd.Flags().StringSlice("prefer", nil, "the `directors` that the group prefers, the best first, separated by commas; empty: none")
	cmd.Flags().String("failback", "", "the group returns to a preferred director after this `duration`; off: never")
	cmd.Flags().String("interface", "", "")
	cmd.Flag("interface").Hidden = true // exists to explain --network
	session.ChangeFlags(cmd, o)
	return cmd
}

// nobodyTakes reports whether changes would be refused because no director can take a new address.
func nobodyTakes(ctx context.Context, client *apiclient.Client, changes []ipvs.Change) bool {
	plan, err := client.Plan(ctx, api.Proposal{Changes: changes})
	return err == nil && slices.ContainsFunc(plan.Warnings, func(w api.Warning) bool { return w.Blocks && w.Code == impact.NoDirector })
}

// readOwnerFlags adds the flags for a group with one owner to r, which has the group.
func readOwnerFlags(cmd *cobra.Command, r *vipedit.Request) error {
	flags := cmd.Flags()
	for _, name := range []string{"one-owner", "prefer", "failback"} {
		if flags.Changed(name) && (r.Group == nil || *r.Group == "") {
			return fmt.Errorf("--%s needs --group with the name of a group other than default", name)
		}
	}
	r.OneOwner, _ = flags.GetBool("one-owner")
	if directors, _ := flags.GetStringSlice("prefer"); flags.Changed("prefer") {
		for i, name := range directors {
			directors[i] = strings.ToLower(strings.TrimSpace(name))
		}
		r.Prefer = &directors
	}
	if text, _ := flags.GetString("failback"); flags.Changed("failback") {
		if r.Failback = new(ipvs.Duration); !typed.Off(text) {
			if err := typed.Unmarshal(r.Failback, typed.WithUnit(text)); err != nil {
				return fmt.Errorf("--failback: %w", err)
			}
		}
	}
	return nil
}

func deleteVIPsCommand(o *session.Options) *cobra.Command {
	var allowed int
	cmd := &cobra.Command{
		Use:   "delete VIP...",
		Short: "Delete VIPs",
		Long: `Delete VIPs, with their routes and rules. A group goes with its last address.

A VIP that has services is refused, unless --allow-deletes covers them. The services then
stay in the table, but no director takes their address.`,
		Example: `  ipvs-ha vip delete 10.9.0.100
  ipvs-ha vip delete 10.9.0.100 --allow-deletes 2 --confirm 5m`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			var addresses []netip.Addr
			for _, arg := range args {
				p, err := typed.Prefix(arg)
				if err != nil {
					return session.Usagef("vip delete: %w", err)
				}
				addresses = append(addresses, p.Addr())
			}
			return editVIPs(o, cmd, func(_ context.Context, _ *apiclient.Client, t ipvs.Table) ([]ipvs.Change, error) {
				return vipedit.Delete(t, addresses...)
			}, func(before, after ipvs.Table) error {
				had := before.AllVIPs()
				for _, a := range addresses {
					if !slices.ContainsFunc(had, func(v ipvs.VIP) bool { return v.Prefix.Addr() == a }) {
						fmt.Fprintf(cmd.ErrOrStderr(), "note: %s is not a VIP\n", a)
					}
				}
				lost := impact.Deleted(before, after)
				if lost.Total() > allowed && (lost.Services > 0 || cmd.Flags().Changed("allow-deletes")) {
					return fmt.Errorf("that would take %s away from clients, so nothing was changed; if that is intended, add --allow-deletes %d", lost.Of(before.Len()), lost.Total())
				}
				return nil
			})
		},
	}
	session.NumberFlag(cmd.Flags(), &allowed, "allow-deletes", "", 0, 0, math.MaxInt32, "maximum number of services and VIPs to take away, as for apply (default: only VIPs without services)")
	session.ChangeFlags(cmd, o)
	return cmd
}

// editVIPs commits the changes that edit makes to the current table, unless guard, which may be nil, refuses them.
func editVIPs(o *session.Options, cmd *cobra.Command, edit func(context.Context, *apiclient.Client, ipvs.Table) ([]ipvs.Change, error), guard func(before, after ipvs.Table) error) error {
	return rereading(o, cmd, func(ctx context.Context, client *apiclient.Client) error {
		view, err := client.Table(ctx, false)
		if err != nil {
			return err
		}
		changes, err := edit(ctx, client, view.Table)
		if err != nil {
			return err
		}
		before := view.Table
		after, err := before.Apply(changes...)
		if err == nil && guard != nil {
			err = guard(before, after)
		}
		if err != nil {
			return err
		}
		result, err := o.Commit(ctx, client, api.Write{Changes: changes, IfRevision: &view.Revision})
		if api.KindOf(err) == api.Refused && len(after.Anycast()) > len(before.Anycast()) { // its remedies are for anycast
			return api.NewProblem(api.Refused, session.ErrorText(err)+"\nthe new group would be an anycast group; if one director should serve it, add --one-owner instead")
		}
		if err != nil {
			return err
		}
		return o.Report(cmd, result, session.Outcome(result, describeVIPs(before, after)))
	})
}

// describeVIPs names the added, removed and changed VIPs.
func describeVIPs(before, after ipvs.Table) string {
	var parts []string
	if c := impact.VIPs(before, after); c != nil {
		parts = append(parts, impact.Describe(c))
	}
	had := map[netip.Addr]ipvs.VIP{}
	for _, v := range before.OwnedVIPs() {
		had[v.Prefix.Addr()] = v
	}
	for _, v := range after.OwnedVIPs() {
		if old, found := had[v.Prefix.Addr()]; found && old != v {
			parts = append(parts, fmt.Sprintf("VIP %s: %s", v.Prefix.Addr(), impact.ChangedFields(old, v)))
		}
	}
	return strings.Join(parts, "; ")
}
