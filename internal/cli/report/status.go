// Package report has the commands that show how the cluster and its clients are doing, such as status, health,
// events, why and top.
package report

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// RecheckDelay is how long status --check waits before it confirms a fault. A failover
// takes less. Tests shorten it.
var RecheckDelay = 2 * time.Second

// StatusCommand returns the command ipvs-ha status.
func StatusCommand(o *session.Options) *cobra.Command {
	var f session.Output
	var check bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show whether all is well, who serves what, and every fault",
		Long: `Show whether all is well, who serves what, and every fault.

The first line says whether all is well, and counts the notes. The next say who serves and
what was logged at the last move, or give the cause and the remedy of an outage. Each group
then has a row with what its clients get (served, partly served, not served or unknown), its
owner and for how long it has been that, and its standbys. An anycast group lists who serves
and who is in reserve, with their packet rates. The other faults follow, each with its
remedy, and then the nodes, further VIPs, and the tracked checks. Unless you may only read,
the last lines have the fingerprints of the secrets that the agents have loaded.

--check is for monitoring: it prints only the faults that need attention, one per line,
and exits with status 1 if there are any. Status 0 means that every VIP has one owner,
what it tracks works there, no port's TCP clients keep failing, every member has the current
table, and another director could take over. It ignores faults that clear within 2 s, such as
a failover, and a cluster with a single director. A drain excuses a director's absence for
ten minutes, and its other faults for an hour.`,
		Example: `  ipvs-ha status
  ipvs-ha status -o wide
  ipvs-ha status --check`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if check {
				if f.Watch {
					return session.Usagef("status: --check and --watch are mutually exclusive")
				}
				return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
					return checkStatus(ctx, o, cmd, client, f.Format, api.Status.NeedsAttention)
				})
			}
			return session.Show(o, cmd, &f, (*apiclient.Client).Status, func(out io.Writer, s api.Status) error {
				if f.Format == "name" {
					return session.PrintLines(out, s.Nodes, func(n api.NodeStatus) string { return n.Name })
				}
				return printStatus(out, s, f.Format == "wide")
			})
		},
	}
	f.Add(cmd, "table", "wide", "json", "yaml", "name")
	f.AddWatch(cmd)
	cmd.Flags().BoolVar(&check, "check", false, "print only faults that need attention; exit with status 1 if there are any")
	cmd.AddCommand(syncStatusCommand(o))
	return cmd
}

// maxRechecks is how often status --check looks again.
const maxRechecks = 2

// lastingStatus returns the first status in which faultsOf finds nothing, or a fault that it found RecheckDelay earlier.
// A rolling restart can show two brief faults in a row. If the faults keep changing, it returns the last status.
func lastingStatus(ctx context.Context, ask func(context.Context) (api.Status, error), faultsOf func(api.Status) []api.Fault) (api.Status, error) {
	var before []api.Fault
	lasts := func(f api.Fault) bool {
		return slices.ContainsFunc(before, func(o api.Fault) bool {
			return o.Code == f.Code && o.Groups == f.Groups && slices.Equal(o.Nodes, f.Nodes)
		})
	}
	for rechecks := 0; ; rechecks++ {
		status, err := ask(ctx)
		if err != nil {
			return status, err
		}
		faults := faultsOf(status)
		if len(faults) == 0 || slices.ContainsFunc(faults, lasts) || rechecks == maxRechecks || !notify.Sleep(ctx, RecheckDelay) { // --timeout may be shorter
			return status, nil
		}
		before = faults
	}
}

// checkStatus prints the lasting faults that faultsOf finds in the status. It returns ErrAttention if there are any.
func checkStatus(ctx context.Context, o *session.Options, cmd *cobra.Command, client *apiclient.Client, format string, faultsOf func(api.Status) []api.Fault) error {
	status, err := lastingStatus(ctx, client.Status, faultsOf)
	if err != nil {
		return err
	}
	if status.Faults == nil { // an agent without faults sends an empty list
		return errors.New("the agent sends no list of faults, so its release is too old for this command; see docs/upgrades.md")
	}

	faults := faultsOf(status)
	err = o.Print(cmd, cmd.OutOrStdout(), format, faults, func(out io.Writer) error {
		return session.PrintLines(out, faults, func(f api.Fault) string {
			if f.Severity == api.Outage {
				return status.OutageLine(asKnown(f))
			}
			return fmt.Sprintf("%s: %s", status.Cluster, f)
		})
	})
	if err == nil && len(faults) > 0 {
		err = session.ErrAttention
	}
	return err
}

func printStatus(out io.Writer, s api.Status, wide bool) error {
	fmt.Fprintln(out, strings.Join(headlines(s), "\n"))
	if len(groupsOf(s)) > 0 {
		fmt.Fprintln(out)
		if err := printGroups(out, s); err != nil {
			return err
		}
	}
	session.PrintFaults(out, s.Faults)
	fmt.Fprintln(out)
	w := session.NewColumns(out)
	if wide {
		printWide(w, s)
	} else {
		printNodes(w, s)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	addresses := s.VIPCount
	for _, g := range s.Groups {
		addresses += g.VIPCount
	}
	if !wide && rowsShowVIPs(s) {
		s.VIPs = nil
	}
	if err := errors.Join(printHeld(out, s, wide), printTracked(out, s.Nodes, wide)); err != nil {
		return err
	}
	if wide {
		if err := printMeasurement(out, s); err != nil {
			return err
		}
	}
	newSyncReport(s).printDemand(out, 2)
	fmt.Fprintf(out, "\ntable: %s\n", tableText(s, addresses))
	printSecrets(out, s.Nodes)
	if !wide {
		return nil
	}
	if len(s.Groups) > 0 {
		s.Groups = groupsOf(s)
	}
	for _, g := range s.Groups {
		fmt.Fprintf(out, "group %s: %s\n", g.Name, session.JoinFirst(g.VIPs, g.VIPCount))
		printChoice(out, s, g)
	}
	for _, n := range s.Nodes {
		if len(n.ForeignServices) > 0 {
			fmt.Fprintf(out, "%s: services not in the table: %s\n", n.Name, session.JoinFirst(n.ForeignServices, n.Foreign))
		}
		for _, e := range n.Errors {
			fmt.Fprintf(out, "%s: %s\n", n.Name, strings.TrimPrefix(e.Object+": "+e.Message, ": "))
		}
	}
	return nil
}

// tableText describes the table, which has that many addresses.
func tableText(s api.Status, addresses int) string {
	switch {
	case s.Unconfirmed && s.Revision == 0:
		return "unknown until this node has a leader"
	case s.Unconfirmed:
		return fmt.Sprintf("revision %d, services: %d, virtual addresses: %d (from this node's disk; no leader has confirmed it)", s.Revision, s.Services, addresses)
	}
	return fmt.Sprintf("revision %d, services: %d, virtual addresses: %d", s.Revision, s.Services, addresses)
}

// revisionOf returns the revision that n has applied, or "-" if that says nothing about its table.
func revisionOf(s api.Status, n api.NodeStatus) string {
	if n.State == api.StateUnreachable || s.Unconfirmed && n.AppliedRevision == 0 {
		return "-"
	}
	return fmt.Sprint(n.AppliedRevision)
}

// printNodes prints the table of nodes. It fits in 80 columns if a name and a version together
// are no longer than 24 characters.
func printNodes(w io.Writer, s api.Status) {
	version := session.VersionColumn(s.Nodes, func(n api.NodeStatus) string { return n.Version })
	fmt.Fprintln(w, "NODE\tSTATE\tELIGIBLE\tREVISION\tSYNC\tVIPS"+version("VERSION"))
	for _, n := range s.Nodes {
		var daemons []string
		for _, d := range n.SyncDaemons {
			daemons = append(daemons, d.State.String())
		}
		revision, addresses := revisionOf(s, n), fmt.Sprint(n.VIPCount)
		if n.Fence == "" {
			addresses = "-"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", n.Name, stateIn(s, n), eligible(n), revision, session.OrDash(strings.Join(daemons, "+")), addresses+version(n.Version))
	}
}

// printWide prints the table of nodes with all columns.
func printWide(w io.Writer, s api.Status) {
	version := session.VersionColumn(s.Nodes, func(n api.NodeStatus) string { return n.Version })
	fmt.Fprintln(w, "NODE\tROLE\tSTATE\tELIGIBLE\tPREFERENCE\tRAFT\tVOTER\tREVISION\tSYNC DAEMONS\tVIPS\tFOREIGN\tREPAIRED"+version("VERSION"))
	for _, n := range s.Nodes {
		preference := fmt.Sprint(n.Preference)
		if n.Role == api.RoleWitness {
			preference = "-"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%d\t%d%s\n", n.Name, n.Role, stateIn(s, n), eligible(n), preference, session.OrDash(n.Raft), session.YesNo(n.Voter),
			revisionOf(s, n), session.OrDash(daemonsText(n.SyncDaemons)), vips(n), n.Foreign, n.DriftRepaired, version(n.Version))
	}
	printFences(w, s.Nodes)
}

// daemonsText lists sync daemons with their settings.
func daemonsText(daemons []ipvs.Daemon) string {
	var list []string
	for _, d := range daemons {
		list = append(list, fmt.Sprintf("%s on %s id %d", d.State, d.Interface, d.SyncID))
	}
	return strings.Join(list, ", ")
}

// stateIn is like state, but treats the group default like the others, if s has any with one owner.
func stateIn(s api.Status, n api.NodeStatus) string {
	if n.State == api.StateActive && slices.ContainsFunc(s.Groups, func(g api.GroupSummary) bool { return g.OneOwner }) {
		if n.Serving != nil && s.VIPCount > 0 {
			return "owner"
		}
		n.State = api.StateStandby
	}
	return state(n)
}

// state returns the state of a node for display.
func state(n api.NodeStatus) string {
	switch {
	case n.State == api.StateActive && n.Serving == nil:
		return "not serving"
	case n.State == api.StateStandby && len(n.OwnedGroups()) > 0:
		return "owner"
	case n.State == api.StateStandby && n.ServesGroups():
		return "anycast"
	}
	return n.State
}

// eligible reports whether a node can become the active director: "yes", "no", "replica" if it
// can as soon as it is the primary, or "-" for a witness.
func eligible(n api.NodeStatus) string {
	if n.Role == api.RoleWitness {
		return "-"
	}
	if !n.Eligible && n.Fit() {
		return "replica"
	}
	return session.YesNo(n.Eligible)
}

// vips returns the number of VIPs on a node and the state of its fence.
func vips(n api.NodeStatus) string {
	if n.Fence == "" {
		return "-"
	}
	if owned := n.OwnedGroups(); len(owned) > 0 && n.Fence == "shut" { // that is for the default group
		return fmt.Sprintf("%d, fence open for %s", n.VIPCount, api.GroupsText(owned))
	}
	return fmt.Sprintf("%d, fence %s", n.VIPCount, n.Fence)
}

// printFences says which nodes use which kind of fence, and why.
func printFences(w io.Writer, nodes []api.NodeStatus) {
	lines := whoHas(nodes, "fence", func(n api.NodeStatus) string {
		if n.FenceKind == "" {
			return ""
		}
		return fmt.Sprintf("%s (%s)", n.FenceKind, n.FenceReason)
	})
	if lines != "" {
		fmt.Fprint(w, "\n", lines)
	}
}

// printSecrets says which nodes have loaded which secrets.
func printSecrets(w io.Writer, nodes []api.NodeStatus) {
	fmt.Fprint(w, whoHas(nodes, "secret", func(n api.NodeStatus) string { return strings.Join(n.Secrets, ", also accepts ") }))
}

// whoHas returns a line for each result of describe except "", with the nodes that have it.
func whoHas(nodes []api.NodeStatus, what string, describe func(api.NodeStatus) string) (lines string) {
	var texts []string
	users := map[string][]string{}
	for _, n := range nodes {
		text := describe(n)
		if text != "" && users[text] == nil {
			texts = append(texts, text)
		}
		users[text] = append(users[text], n.Name)
	}

	for _, text := range texts {
		lines += fmt.Sprintf("%s of %s: %s\n", what, strings.Join(users[text], ", "), text)
	}
	return lines
}
