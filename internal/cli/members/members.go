// Package members has the commands that manage the members of a cluster, move VIPs between them, and give access to
// them from other hosts.
package members

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// MembersCommand returns the command ipvs-ha members.
func MembersCommand(o *session.Options) *cobra.Command {
	var f session.Output
	cmd := &cobra.Command{
		Use:   "members",
		Short: "List, add, remove, replace or repair cluster members",
		Example: `  ipvs-ha members
  ipvs-ha members remove d3`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return session.Show(o, cmd, &f, (*apiclient.Client).Members, func(out io.Writer, members []api.Member) error {
				if f.Format == "name" {
					return session.PrintLines(out, members, func(m api.Member) string { return m.Name })
				}
				return printMembers(out, members)
			})
		},
	}
	f.Add(cmd, "table", "json", "yaml", "name")
	f.AddWatch(cmd)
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
	w := session.NewColumns(out)
	version := session.VersionColumn(members, func(m api.Member) string { return m.Version })
	groups := func(string) string { return "" }
	if slices.ContainsFunc(members, func(m api.Member) bool { return !m.Groups.IsZero() }) {
		groups = func(text string) string { return "\t" + session.OrDash(text) }
	}
	fmt.Fprintln(w, "NODE\tID\tADDRESS\tROLE\tVOTER\tLEADER"+groups("GROUPS")+"\tREACHABLE"+version("VERSION")+"\tJOIN BLOCKED BY")
	for _, m := range members {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", m.Name, m.ID, m.Address, m.Role,
			session.YesNo(m.Voter), session.YesNo(m.Leader)+groups(shorten.SomeOf(m.Groups.List())), session.YesNo(m.Reachable)+version(m.Version), session.OrDash(m.Waiting))
	}
	err := w.Flush()
	session.PrintFaults(out, api.MixedVersions(members))
	return err
}

func repairCommand(o *session.Options) *cobra.Command {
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
			return session.Usagef("members repair: --from NODE is required: name the member whose table is right")
		}
		return nil
	}
	cmd.Flags().StringVar(&from, "from", "", "the `node` whose table is right")
	return cmd
}

func memberAction(o *session.Options, verb, short, done string, do func(*apiclient.Client, context.Context, string) error) *cobra.Command {
	return o.WithReason(&cobra.Command{
		Use:     verb + " NODE",
		Short:   short,
		Example: "  ipvs-ha members " + verb + " d3",
		Args:    session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				err := do(client, ctx, args[0])
				if err == nil {
					fmt.Fprintln(cmd.OutOrStdout(), args[0], done)
				}
				return err
			})
		},
	})
}

// waitForStandby sets --timeout to MoveTimeout, unless the user has set it.
func waitForStandby(o *session.Options, cmd *cobra.Command) {
	if !cmd.Flags().Changed("timeout") {
		o.Timeout = session.MoveTimeout
	}
}

// ReconcileCommand returns the command ipvs-ha reconcile.
func ReconcileCommand(o *session.Options) *cobra.Command {
	return o.WithReason(&cobra.Command{
		Use:     "reconcile",
		Short:   "Compare every director's kernel with the table and repair differences",
		Example: "  ipvs-ha reconcile",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				err := client.Reconcile(ctx)
				if err == nil {
					fmt.Fprintln(cmd.OutOrStdout(), "the kernel of every reachable director matches the table")
				}
				return err
			})
		},
	})
}
