package report

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func syncStatusCommand(o *session.Options) *cobra.Command {
	var f session.Output
	var check bool
	cmd := &cobra.Command{
		Use:   "sync",
		Short: "Show which connections each standby knows",
		Long: `Show which connections each standby knows.

Connections survive a failover if the new active director knows them. Each standby
regularly compares its connections with those of the active director, and gives its
kernel the ones that it lacks. KNOWS is the result, which may be minutes old with a large
table. REPAIRED counts the connections that differed from the active director's since the
agent started:

  missing    the kernel did not have them
  elsewhere  they led to a different real server
  expiring   the kernel was about to forget them
  stale      the active director no longer had them

KNOWS does not say "all" while the service or the forwarding method of some copies is
guessed, or is unlike the original's, or while the server of a persistent client is
outdated. Of these, only copies that are unlike fail --check.

READER is how a director reads its connections: from /proc while that suffices, otherwise
with BPF.

TRANSPORT is how new connections reach a standby: by multicast, or over the cluster port.
DELAY is the longest time that this takes, as last measured. A failure of the active
director may drop connections that are younger. With anycast groups, all
directors send connections, and these columns show the worst path to each.

If a service has snat, a second table shows the limits of source NAT: the entries of each
conntrack table, and the ports in use towards the server that has the fewest left. A line
below it says how many source addresses the busiest server needs at the present rate.

--check is for monitoring: it prints only the standbys that may lack connections, that
have unlike copies, or that new connections do not reach, and exits with status 1 if there
are any. It ignores problems that clear within 2 s.`,
		Example: `  ipvs-ha status sync
  ipvs-ha status sync --check`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if check {
				if f.Watch {
					return session.Usagef("status sync: --check and --watch are mutually exclusive")
				}
				return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
					return checkStatus(ctx, o, cmd, client, f.Format, lackingStandbys)
				})
			}
			get := func(client *apiclient.Client, ctx context.Context) (syncReport, error) {
				s, err := client.Status(ctx)
				return newSyncReport(s), err
			}
			return session.Show(o, cmd, &f, get, func(out io.Writer, r syncReport) error { return r.print(out) })
		},
	}
	f.Add(cmd, "table", "json", "yaml")
	f.AddWatch(cmd)
	cmd.Flags().BoolVar(&check, "check", false, "print only standbys that may lack connections; exit with status 1 if there are any")
	return cmd
}

// A syncReport says which connections the directors know.
type syncReport struct {
	Directors []syncedDirector `json:"directors"`
	Faults    []api.Fault      `json:"faults"`
}

type syncedDirector struct {
	Name        string                `json:"name"`
	State       string                `json:"state"`
	Connections *api.ConnectionStatus `json:"connections,omitempty"`
	SyncDaemons []ipvs.Daemon         `json:"sync_daemons"`
	Path        api.SyncPath          `json:"path,omitzero"` // from the active director; with groups, the worst from any director

	learns bool   // from other directors
	shown  string // State, for display
}

func newSyncReport(s api.Status) syncReport {
	r := syncReport{Directors: []syncedDirector{}, Faults: append(lackingStandbys(s), syncFaults(s)...)}
	for _, n := range s.Nodes {
		if n.Role == api.RoleDirector {
			r.Directors = append(r.Directors, syncedDirector{n.Name, n.State, n.Connections, n.SyncDaemons, pathTo(s, n), learns(s, n), syncState(n)})
		}
	}
	return r
}

// learns reports whether n must know the connections of other directors.
func learns(s api.Status, n api.NodeStatus) bool {
	return n.State != api.StateActive || len(s.Groups) > 0
}

// syncState is like state, but an active director is always called so: it runs the master daemon.
func syncState(n api.NodeStatus) string {
	if n.State == api.StateActive {
		return n.State
	}
	return state(n)
}

// pathTo returns the path from the active director to n, or the zero value if none is known. With groups all directors
// send, and it returns the worst path.
func pathTo(s api.Status, n api.NodeStatus) (worst api.SyncPath) {
	var senders []string // whose paths have the problem of worst
	var dropped uint64
	for _, from := range s.Nodes {
		if from.State != api.StateActive && len(s.Groups) == 0 || n.State == api.StateUnreachable {
			continue
		}
		for _, p := range from.SyncPaths {
			if p.Node != n.Name {
				continue
			}
			dropped += p.Dropped
			if worst.Node == "" || badness(p) > badness(worst) {
				worst, senders = p, nil
			}
			if p.Problem == worst.Problem {
				senders = append(senders, from.Name)
			}
		}
	}
	if worst.Dropped = dropped; len(s.Groups) > 0 && worst.Problem != "" {
		worst.Problem = "from " + strings.Join(senders, ", ") + ": " + worst.Problem
	}
	return worst
}

// badness orders paths: by delay, then those that are not measured, then broken ones.
func badness(p api.SyncPath) int64 {
	switch {
	case p.Broken:
		return math.MaxInt64
	case p.DelayMS == 0:
		return math.MaxInt64 - 1
	}
	return p.DelayMS
}

func (r syncReport) print(out io.Writer) error {
	w := session.NewColumns(out)
	fmt.Fprintln(w, "NODE\tSTATE\tCONNECTIONS\tKNOWS\tREPAIRED\tTRANSPORT\tDELAY\tREADER\tSYNC DAEMONS")
	for _, d := range r.Directors {
		entries, knows, repaired, reader := "-", "-", "-", "-"
		daemons := daemonsText(d.SyncDaemons)
		if c := d.Connections; c != nil {
			entries, repaired, reader = fmt.Sprint(c.Entries), repairedText(c.Repaired), session.OrDash(c.Reader)
			if d.learns {
				knows = knowsText(*c)
			}
			if c.Dropped > 0 {
				daemons += fmt.Sprintf(", %d messages dropped", c.Dropped)
			}
		}
		transport := session.OrDash(d.Path.Transport)
		if d.Path.Dropped > 0 {
			transport += fmt.Sprintf(", %d messages dropped", d.Path.Dropped)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", d.Name, d.shown, entries, knows, repaired, transport, delayText(d.Path), reader, session.OrDash(daemons))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if err := r.printSNAT(out); err != nil {
		return err
	}
	session.PrintFaults(out, r.Faults)
	return nil
}

// printSNAT prints how near the directors are to the limits of source NAT, if a service has that.
func (r syncReport) printSNAT(out io.Writer) error {
	w, head := session.NewColumns(out), "\nNODE\tTRANSLATIONS\tCONNTRACK\tPORTS\tFULLEST\n"
	for _, d := range r.Directors {
		if d.Connections == nil || d.Connections.SNAT == nil {
			continue
		}
		s, fullest := d.Connections.SNAT, "-"
		if s.Ports > 0 {
			fullest = s.Protocol + " from " + s.Source + " to " + s.Server
		}
		fmt.Fprintf(w, "%s%s\t%d\t%s\t%s\t%s\n", head, d.Name, s.Translations, useText(s.Entries, s.EntryLimit), useText(s.Ports, s.PortLimit), fullest)
		head = ""
	}
	r.printDemand(w, 1)
	return w.Flush()
}

// printDemand prints how many source addresses the busiest server needs, unless they are fewer than least.
func (r syncReport) printDemand(out io.Writer, least int) {
	var most api.SNATDemand
	for _, d := range r.Directors {
		if c := d.Connections; c != nil && c.SNAT != nil && cmp.Or(c.SNAT.Demand.Addresses-most.Addresses, c.SNAT.Demand.Rate-most.Rate) > 0 {
			most = c.SNAT.Demand
		}
	}
	if most.Addresses >= least {
		fmt.Fprintf(out, "\nSource addresses needed: %d, for %s to %s with %d new connections a second and %d open.\n",
			most.Addresses, most.Protocol, most.Server, most.Rate, most.Open)
	}
}

// useText says how much of a limit is used. 0 is no limit.
func useText(used, limit int) string {
	if limit == 0 {
		return fmt.Sprint(used)
	}
	return fmt.Sprintf("%d of %d (%d %%)", used, limit, int64(used)*100/int64(limit))
}

// knowsText says whether a standby knows the connections of the active director.
func knowsText(c api.ConnectionStatus) string {
	if !c.Known {
		return "not proven"
	}
	var parts []string
	if c.Guessed > 0 {
		parts = append(parts, fmt.Sprint(c.Guessed, " guessed"))
	}
	if c.Unlike > c.Outdated {
		parts = append(parts, fmt.Sprint(c.Unlike-c.Outdated, " unlike"))
	}
	if c.Outdated > 0 {
		parts = append(parts, fmt.Sprint(c.Outdated, " outdated"))
	}
	inexact, age := strings.Join(parts, ", "), api.Age(c.KnownMS/1000)
	if c.KnownMS < 60_000 {
		age = fmt.Sprintf("%.1f s", float64(c.KnownMS)/1000)
	}
	switch {
	case c.KnownMS == 0:
		return cmp.Or(inexact, "all")
	case inexact != "":
		return fmt.Sprintf("%d (%s), %s ago", c.Compared, inexact, age)
	}
	return fmt.Sprintf("all %d, %s ago", c.Compared, age)
}

func delayText(p api.SyncPath) string {
	switch {
	case p.Node == "":
		return "-"
	case p.Broken:
		return "broken"
	case p.DelayMS == 0:
		return "not measured"
	}
	return fmt.Sprintf("%d ms", p.DelayMS)
}

func repairedText(r api.Repaired) string {
	var parts []string
	for _, p := range []struct {
		count  uint64
		reason string
	}{{r.Missing, "missing"}, {r.Elsewhere, "elsewhere"}, {r.Expiring, "expiring"}, {r.Stale, "stale"}} {
		if p.count > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", p.count, p.reason))
		}
	}
	return session.OrDash(strings.Join(parts, ", "))
}

// lackingStandbys returns the faults for --check.
func lackingStandbys(s api.Status) []api.Fault {
	list := unprovenStandbys(s)
	for _, n := range s.Nodes {
		if p := pathTo(s, n); p.Broken {
			list = joinFault(list, api.Fault{
				Code: string(fault.SyncPath), Severity: api.Attention, Nodes: []string{n.Name},
				Message: noMessages + ": " + p.Problem, Remedy: p.Remedy,
			})
		}
		if c := n.Connections; c != nil && c.Unlike > c.Outdated {
			list = joinFault(list, api.Fault{
				Code: string(fault.Unlike), Severity: api.Attention, Nodes: []string{n.Name}, Remedy: fault.Unlike.Rule().Remedy,
				Message: "its kernel cannot give some copies their original's service, forwarding method or server, " +
					"so they may end after a failover",
			})
		}
	}
	return list
}

const noMessages = "receives no sync messages, so the newest connections end in a failover"

// unprovenStandbys returns a fault for each reason why standbys may lack some of the active director's connections.
func unprovenStandbys(s api.Status) []api.Fault {
	list := []api.Fault{}
	for _, n := range s.Nodes {
		f := api.Fault{Code: "unproven", Severity: api.Attention, Nodes: []string{n.Name}}
		switch c := n.Connections; {
		case n.Role != api.RoleDirector || !learns(s, n):
			continue
		case n.State == api.StateUnreachable:
			f.Message, f.Remedy = "cannot be reached", "see: ipvs-ha status"
		case c == nil:
			f.Message, f.Remedy = "does not report which connections it knows", "see: ipvs-ha status"
		case c.Known && mayLackTable(s, n.Name):
			f.Message, f.Remedy = "may lack the current table", "see: ipvs-ha status"
		case c.Known:
			continue
		default:
			f.Message, f.Remedy = "may lack connections: "+c.Problem, c.Remedy
		}
		list = joinFault(list, f)
	}
	return list
}

// mayLackTable reports whether a director may not know the services. Without any, it claims to know all connections.
func mayLackTable(s api.Status, node string) bool {
	return slices.ContainsFunc(s.Faults, func(f api.Fault) bool {
		isBehind := f.Code == string(fault.CatchingUp) || f.Code == string(fault.CutOff)
		return isBehind && slices.Contains(f.Nodes, node)
	})
}

// crowded is the number of connections per bucket of the kernel's hash table above which lookups become
// noticeably slower.
const crowded = 16

// syncFaults returns the other faults of connection sync and of the connection tables.
func syncFaults(s api.Status) (list []api.Fault) {
	var master ipvs.Daemon
	for _, n := range s.Nodes {
		for _, d := range n.SyncDaemons {
			if n.State == api.StateActive && d.State == ipvs.Master {
				master = d
			}
		}
	}
	for _, n := range s.Nodes {
		path := pathTo(s, n)
		if path.Problem != "" && !path.Broken {
			list = joinFault(list, api.Fault{
				Code: "unmeasured", Severity: api.Note, Nodes: []string{n.Name},
				Message: "the delay is unknown: " + path.Problem, Remedy: path.Remedy,
			})
		}
		c := n.Connections
		if c == nil {
			continue
		}
		note := func(code fault.Code, message string) {
			list = joinFault(list, api.Fault{Code: string(code), Severity: api.Note, Nodes: []string{n.Name}, Message: message, Remedy: code.Rule().Remedy})
		}
		if c.Guessed > 0 {
			note(fault.Guessed, "the service or the forwarding method of some connections is a guess, so they may end after a failover")
		}
		if c.Outdated > 0 {
			note(fault.OutdatedTemplates, "it would send some persistent clients back to a server that they have left, "+
				"because its kernel keeps that choice for their older connections")
		}
		if c.ReaderProblem != "" {
			note(fault.Reader, c.ReaderProblem)
		}
		if c.Buckets > 0 && c.Entries > crowded*c.Buckets {
			list = joinFault(list, api.Fault{
				Code: "buckets", Severity: api.Attention, Nodes: []string{n.Name},
				Message: fmt.Sprintf("the high connection count slows every packet: the kernel's hash table has only %d buckets", c.Buckets),
				Remedy:  "enlarge it, and reboot: see docs/reference/connections.md#the-hash-table",
			})
		}
		if c.Deaf && !path.Broken { // a broken path has the better remedy
			list = joinFault(list, deafFault(n, path, master))
		}
	}
	return list
}

// deafFault describes a standby that hears nothing, although the active director has not noticed that.
func deafFault(n api.NodeStatus, path api.SyncPath, master ipvs.Daemon) api.Fault {
	f := api.Fault{Code: "deaf", Severity: api.Attention, Nodes: []string{n.Name}, Message: noMessages}
	if path.Transport == string(ipvs.SyncCluster) {
		f.Remedy = "let its firewall accept the sync daemon's port on the daemon's interface"
		return f
	}
	f.Message += differences(master, n.SyncDaemons)
	f.Remedy = "allow multicast between the directors (firewalls, sync.interface, IGMP snooping on switches); or set sync: {transport: cluster} in the table"
	return f
}

// differences names the settings in which the backup daemon of a standby differs from the active director's
// master.
func differences(master ipvs.Daemon, daemons []ipvs.Daemon) string {
	i := slices.IndexFunc(daemons, func(d ipvs.Daemon) bool { return d.State == ipvs.Backup })
	if i < 0 || master == (ipvs.Daemon{}) {
		return ""
	}
	var text strings.Builder
	for _, setting := range []struct {
		name           string
		master, backup any
	}{
		{"interface", master.Interface, daemons[i].Interface},
		{"id", master.SyncID, daemons[i].SyncID},
		{"group", master.Group, daemons[i].Group},
		{"port", master.Port, daemons[i].Port},
	} {
		if setting.master != setting.backup {
			fmt.Fprintf(&text, "; the active director has %s %v, this one %v", setting.name, setting.master, setting.backup)
		}
	}
	return text.String()
}

// joinFault adds f to list, or its nodes to the same fault of other nodes.
func joinFault(list []api.Fault, f api.Fault) []api.Fault {
	for i, o := range list {
		if o.Message == f.Message && o.Remedy == f.Remedy {
			list[i].Nodes = append(o.Nodes, f.Nodes...)
			return list
		}
	}
	return append(list, f)
}
