package cli

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

func membersCommand(o *options) *cobra.Command {
	var f output
	cmd := &cobra.Command{
		Use:   "members",
		Short: "List, add, remove, replace or repair cluster members",
		Example: `  ipvs-ha members
  ipvs-ha members remove d3`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return show(o, cmd, &f, (*apiclient.Client).Members, func(out io.Writer, members []api.Member) error {
				if f.format == "name" {
					return printLines(out, members, func(m api.Member) string { return m.Name })
				}
				return printMembers(out, members)
			})
		},
	}
	f.add(cmd, "table", "json", "yaml", "name")
	f.addWatch(cmd)
	list := &cobra.Command{Use: "list", Short: "List the members, and nodes that are waiting to join", Example: "  ipvs-ha members list", Args: cobra.NoArgs, RunE: cmd.RunE}
	list.Flags().AddFlagSet(cmd.Flags())
	cmd.AddCommand(
		list,
		addMemberCommand(o),
		membersRemoveCommand(o),
		memberAction(o, "replace", "Replace a dead member with a new node of the same name that is waiting to join", "is replaced", (*apiclient.Client).ReplaceMember),
		repairCommand(o),
	)
	return cmd
}

func printMembers(out io.Writer, members []api.Member) error {
	w := newColumns(out)
	version := versionColumn(members, func(m api.Member) string { return m.Version })
	groups := func(string) string { return "" }
	if slices.ContainsFunc(members, func(m api.Member) bool { return !m.Groups.IsZero() }) {
		groups = func(text string) string { return "\t" + orDash(text) }
	}
	fmt.Fprintln(w, "NODE\tID\tADDRESS\tROLE\tVOTER\tLEADER"+groups("GROUPS")+"\tREACHABLE"+version("VERSION")+"\tJOIN BLOCKED BY")
	for _, m := range members {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", m.Name, m.ID, m.Address, m.Role,
			yesNo(m.Voter), yesNo(m.Leader)+groups(shorten.SomeOf(m.Groups.List())), yesNo(m.Reachable)+version(m.Version), orDash(m.Waiting))
	}
	err := w.Flush()
	printFaults(out, api.MixedVersions(members))
	return err
}

func repairCommand(o *options) *cobra.Command {
	var from string
	cmd := memberAction(o, "repair", "Replace a node's copy of the table with that of another member", "is repaired",
		func(client *apiclient.Client, ctx context.Context, node string) error {
			return client.RepairMember(ctx, node, from)
		})
	cmd.Long = `Replace the table, history, drains and tokens of NODE with those of another member. Changes
that only NODE has are lost: to keep a copy, run ipvs-ha get --stale there first.

A node that differs from a majority of the nodes repairs itself. Use this command when
status reports different tables and no majority shows which one is right.`
	cmd.Example = "  ipvs-ha members repair d2 --from d1"
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if from == "" {
			return usagef("members repair: --from NODE is required: name the member whose table is right")
		}
		return nil
	}
	cmd.Flags().StringVar(&from, "from", "", "the `node` whose table is right")
	return cmd
}

func memberAction(o *options, verb, short, done string, do func(*apiclient.Client, context.Context, string) error) *cobra.Command {
	return o.withReason(&cobra.Command{
		Use:     verb + " NODE",
		Short:   short,
		Example: "  ipvs-ha members " + verb + " d3",
		Args:    namedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return o.withClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				err := do(client, ctx, args[0])
				if err == nil {
					fmt.Fprintln(cmd.OutOrStdout(), args[0], done)
				}
				return err
			})
		},
	})
}

// waitForStandby sets --timeout to moveTimeout, unless the user has set it.
func (o *options) waitForStandby(cmd *cobra.Command) {
	if !cmd.Flags().Changed("timeout") {
		o.timeout = moveTimeout
	}
}

func reconcileCommand(o *options) *cobra.Command {
	return o.withReason(&cobra.Command{
		Use:     "reconcile",
		Short:   "Compare every director's kernel with the table and repair differences",
		Example: "  ipvs-ha reconcile",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.withClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				err := client.Reconcile(ctx)
				if err == nil {
					fmt.Fprintln(cmd.OutOrStdout(), "the kernel of every reachable director matches the table")
				}
				return err
			})
		},
	})
}
