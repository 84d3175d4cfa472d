package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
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
			return show(o, cmd, &f, (*api.Client).Members, func(out io.Writer, members []api.Member) error {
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
		memberAction(o, "replace", "Replace a dead member with a new node of the same name that is waiting to join", "is replaced", (*api.Client).ReplaceMember),
		repairCommand(o),
	)
	return cmd
}

func printMembers(out io.Writer, members []api.Member) error {
	w := newColumns(out)
	version := versionColumn(members, func(m api.Member) string { return m.Version })
	fmt.Fprintln(w, "NODE\tID\tADDRESS\tROLE\tVOTER\tLEADER\tREACHABLE"+version("VERSION")+"\tJOIN BLOCKED BY")
	for _, m := range members {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", m.Name, m.ID, m.Address, m.Role,
			yesNo(m.Voter), yesNo(m.Leader), yesNo(m.Reachable)+version(m.Version), orDash(m.Waiting))
	}
	err := w.Flush()
	printFaults(out, api.MixedVersions(members))
	return err
}

func repairCommand(o *options) *cobra.Command {
	var from string
	cmd := memberAction(o, "repair", "Replace a node's copy of the table with that of another member", "is repaired",
		func(client *api.Client, ctx context.Context, node string) error {
			return client.RepairMember(ctx, node, from)
		})
	cmd.Long = `Replace the table, history, drains and tokens of NODE with those of another member. Changes
that only NODE has are lost: to keep a copy, run ipvs-ha get --stale there first.

A node that differs from a majority of the voters repairs itself. Use this command when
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

func memberAction(o *options, verb, short, done string, do func(*api.Client, context.Context, string) error) *cobra.Command {
	return o.withReason(&cobra.Command{
		Use:     verb + " NODE",
		Short:   short,
		Example: "  ipvs-ha members " + verb + " d3",
		Args:    namedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return o.withClient(cmd, func(ctx context.Context, client *api.Client) error {
				err := do(client, ctx, args[0])
				if err == nil {
					fmt.Fprintln(cmd.OutOrStdout(), args[0], done)
				}
				return err
			})
		},
	})
}

func transferCommand(o *options) *cobra.Command {
	return o.withReason(&cobra.Command{
		Use:   "transfer [NODE]",
		Short: "Move leadership and the VIPs to another director",
		Long: `Move leadership and the VIPs to NODE or, without NODE, to the director that is next in
line. Unlike drain, transfer does not keep the old leader from taking over again,
for example by a failback (cluster.failback).

A director that has just started learns the connections first, which takes a few seconds. The
command waits for that, and in a cloud until the VIPs are attached, so --timeout is 30 s unless
you set it.`,
		Example: "  ipvs-ha transfer d2",
		Args:    namedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			o.waitForStandby(cmd)
			to := ""
			if len(args) > 0 {
				to = args[0]
			}
			return o.withClient(cmd, func(ctx context.Context, client *api.Client) error {
				if to != "" {
					if status, err := client.Status(ctx); err == nil && status.Serving != nil && status.Serving.Node == to {
						fmt.Fprintln(cmd.OutOrStdout(), to, "serves already")
						return nil
					}
				}
				began := time.Now()
				if err := client.Transfer(ctx, to); err != nil {
					return err
				}
				took := time.Since(began).Round(time.Millisecond)
				node, attaching := awaitServing(ctx, client)
				switch {
				case attaching != nil && node == "":
					return fmt.Errorf("%s leads, but has not attached the VIPs yet (%s); see: ipvs-ha status", attaching.Nodes[0], attaching.Message)
				case attaching != nil && node != attaching.Nodes[0]:
					return fmt.Errorf("%s could not attach the VIPs (%s), and %s serves", attaching.Nodes[0], attaching.Message, node)
				case attaching != nil:
					took = time.Since(began).Round(time.Millisecond)
				}
				if node != "" {
					fmt.Fprintf(cmd.OutOrStdout(), "%s serves, after %s\n", node, took)
					warnOfFailback(ctx, client, cmd.ErrOrStderr())
				} else {
					fmt.Fprintln(cmd.OutOrStdout(), "the leader is not serving yet; see: ipvs-ha status")
				}
				return nil
			})
		},
	})
}

// warnOfFailback tells the operator that a failback is going to undo a transfer.
func warnOfFailback(ctx context.Context, client *api.Client, w io.Writer) {
	status, _ := client.Status(ctx) // the transfer has succeeded either way
	for _, f := range status.Faults {
		if f.Code == string(fault.Failback) {
			fmt.Fprintln(w, "warning:", f)
		}
	}
}

// awaitServing returns the name of the leader once it is serving, a few milliseconds after its
// election. It returns "" if that takes too long, because a leader without ip_vs never serves.
// While a cloud moves the VIPs it waits until ctx ends, and also returns the last such fault of the first leader.
func awaitServing(ctx context.Context, client *api.Client) (node string, attaching *api.Fault) {
	const patience = 2 * time.Second
	for began, pause := time.Now(), 20*time.Millisecond; ctx.Err() == nil && (attaching != nil || time.Since(began) < patience); time.Sleep(pause) {
		asked, cancel := context.WithTimeout(ctx, patience)
		status, err := client.Status(asked)
		cancel()
		if err != nil {
			continue
		}
		if status.Serving != nil && status.Serving.Node == status.Leader {
			return status.Leader, attaching
		}
		for _, f := range status.Faults {
			if f.Code == string(fault.Attaching) && slices.Equal(f.Nodes, []string{status.Leader}) && (attaching == nil || attaching.Nodes[0] == status.Leader) {
				attaching, pause = &f, 100*time.Millisecond
			}
		}
	}
	return "", attaching
}

// moveTimeout is the default of --timeout for commands that move the VIPs. It is longer than a
// director that has just started needs to learn the connections.
const moveTimeout = 30 * time.Second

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
			return o.withClient(cmd, func(ctx context.Context, client *api.Client) error {
				err := client.Reconcile(ctx)
				if err == nil {
					fmt.Fprintln(cmd.OutOrStdout(), "the kernel of every reachable director matches the table")
				}
				return err
			})
		},
	})
}
