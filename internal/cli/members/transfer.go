package members

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TransferCommand returns the command ipvs-ha transfer.
func TransferCommand(o *session.Options) *cobra.Command {
	var group string
	var force bool
	cmd := &cobra.Command{
		Use:   "transfer [NODE]",
		Short: "Move the active role with its VIPs, or one group, to another director",
		Long: `Make NODE the active director or, without NODE, the director that is next in
line. Unlike drain, transfer does not keep the former owner from taking over again,
for example by a failback (cluster.failback).

That moves the group default, which has all VIPs that are in no other group. With --group,
only that group moves. An anycast group cannot be moved.

The VIPs move when that director has proved that it has the connections, which takes a few
seconds after its start. The command waits for that, and in a cloud until the VIPs are attached,
so --timeout is 30 s unless you set it. If the proof does not come in time, nothing moves.

A director whose database may be a stale primary is refused. With --force, you declare that
database the true primary: NODE gets all groups that follow it, and the former owner is barred.
Writes that only the other database has are then lost to the clients.`,
		Example: `  ipvs-ha transfer d2
  ipvs-ha transfer d2 --group web`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := ipvs.CheckGroupName(group); err != nil {
				return session.Usagef("transfer: --group: %w", err)
			}
			waitForStandby(o, cmd)
			to := ""
			if len(args) > 0 {
				to = args[0]
			}
			if force && to == "" {
				return session.Usagef("transfer: --force needs NODE, the director whose database is the true primary")
			}
			if len(args) > 0 && to == "" {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning: NODE is empty, so the cluster chooses the director")
			}
			return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				return transfer(api.WithForce(ctx, force), cmd, client, group, to)
			})
		},
	}
	cmd.Flags().StringVar(&group, "group", api.DefaultGroup, "move only this `group`")
	cmd.Flags().BoolVar(&force, "force", false, "let NODE serve although its database may be a stale primary")
	return o.WithReason(cmd)
}

func transfer(ctx context.Context, cmd *cobra.Command, client *apiclient.Client, group, to string) error {
	what, role := "", "leads"
	if group != api.DefaultGroup {
		what, role = " group "+group, "owns group "+group
	}
	before, _ := client.Status(ctx) // the transfer reports what is wrong
	former := before.Owner(group)
	bearers := slices.DeleteFunc(slices.Clone(before.Nodes), func(n api.NodeStatus) bool { return n.Name != to || n.State == api.StateUnreachable })
	if former != nil && former.Node == to && len(bearers) < 2 { // the agent refuses a name that two members have
		fmt.Fprintf(cmd.OutOrStdout(), "%s serves%s already\n", to, what)
		return nil
	}
	warnOfUnready(before, group, to, cmd.ErrOrStderr())
	if former != nil && former.VIPsWait {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning: the VIPs still wait for another program. If one director has them all, the group returns there unless you drain it")
	}
	began := time.Now()
	if err := client.TransferGroup(ctx, group, to); err != nil {
		return err
	}
	took := time.Since(began).Round(time.Millisecond)
	if slices.ContainsFunc(before.Groups, func(g api.GroupSummary) bool { return g.Name == group && !g.OneOwner }) { // only a bar was lifted
		fmt.Fprintf(cmd.OutOrStdout(), "%s serves%s, after %s\n", to, what, took)
		return nil
	}
	node, attaching := awaitServing(ctx, client, group)
	switch {
	case attaching != nil && node == "":
		return fmt.Errorf("%s %s, but has not attached the VIPs yet (%s); see: ipvs-ha status", attaching.Nodes[0], role, attaching.Message)
	case attaching != nil && node != attaching.Nodes[0]:
		return fmt.Errorf("%s could not attach the VIPs (%s), and %s serves%s", attaching.Nodes[0], attaching.Message, node, what)
	case attaching != nil:
		took = time.Since(began).Round(time.Millisecond)
	}
	switch {
	case node != "":
		fmt.Fprintf(cmd.OutOrStdout(), "%s serves%s, after %s\n", node, what, took)
		after, _ := client.Status(ctx) // the transfer has succeeded either way
		warnOfOutdated(node, cmd.ErrOrStderr(), after)
		warnOfFailback(after, group, cmd.ErrOrStderr())
	case group == api.DefaultGroup:
		fmt.Fprintln(cmd.OutOrStdout(), "the new owner is not serving yet; see: ipvs-ha status")
	default:
		fmt.Fprintf(cmd.OutOrStdout(), "the new owner is not serving%s yet; see: ipvs-ha status\n", what)
	}
	return nil
}

// warnOfUnready tells the operator if a group is going to a director that could not start its program. Without the name of
// one, the cluster prefers any that is ready.
func warnOfUnready(s api.Status, group, to string, w io.Writer) {
	var warning string
	for _, n := range s.Nodes {
		if n = n.For(group); n.State != api.StateStandby || !n.Eligible || to != "" && n.Name != to {
			continue
		}
		f := n.Unready(group)
		if f == nil {
			return
		}
		warning = fmt.Sprintf("warning: %s is not ready: %s\n", n.Name, f)
	}
	fmt.Fprint(w, warning)
}

// warnOfOutdated tells the operator if the new owner has outdated templates.
func warnOfOutdated(owner string, w io.Writer, s api.Status) {
	outdated := 0
	for _, n := range s.Nodes {
		if n.Name == owner && n.Connections != nil {
			outdated = max(outdated, n.Connections.Outdated)
		}
	}

	if outdated > 0 {
		fmt.Fprintf(w, "warning: %s has outdated templates (%d), and sends their persistent clients back to a server that they have left\n", owner, outdated)
	}
}

// warnOfFailback tells the operator that a failback is going to undo a transfer.
func warnOfFailback(status api.Status, group string, w io.Writer) {
	for _, f := range status.Faults {
		if f.Code == string(fault.Failback) && cmp.Or(f.Group, api.DefaultGroup) == group {
			fmt.Fprintln(w, "warning:", f)
		}
	}
}

// awaitServing returns the name of a group's new owner once it is serving, a few milliseconds after it has got the
// lease. It returns "" if that takes too long, because a director without ip_vs never serves.
// While a cloud moves the VIPs it waits until ctx ends, and also returns the last such fault of the first owner.
func awaitServing(ctx context.Context, client *apiclient.Client, group string) (node string, attaching *api.Fault) {
	const patience = 2 * time.Second
	for began, pause := time.Now(), 20*time.Millisecond; ctx.Err() == nil && (attaching != nil || time.Since(began) < patience); time.Sleep(pause) {
		asked, cancel := context.WithTimeout(ctx, patience)
		status, err := client.Status(asked)
		cancel()
		if err != nil {
			continue
		}
		mayOwn := func(node string) bool { return group != api.DefaultGroup || node == status.Leader }
		if s := status.Owner(group); s != nil && (s.Alone || mayOwn(s.Node)) {
			return s.Node, attaching
		}
		for _, f := range status.Faults {
			if f.Code == string(fault.Attaching) && f.Concerns(group) && len(f.Nodes) == 1 && mayOwn(f.Nodes[0]) && (attaching == nil || slices.Equal(attaching.Nodes, f.Nodes)) {
				attaching, pause = &f, 100*time.Millisecond
			}
		}
	}
	return "", attaching
}
