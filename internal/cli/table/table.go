// Package table has the commands that read and change the table: as a whole, by its services, destinations and VIPs,
// and through its history and backups.
package table

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// ApplyCommand returns the command ipvs-ha apply.
func ApplyCommand(o *session.Options) *cobra.Command {
	var files session.FileList
	var revision uint64
	var deletes int
	var yes, noVIPs bool
	var only ipvs.Scope
	cmd := &cobra.Command{
		Use:   "apply -f FILE|-",
		Short: "Replace the whole table, all or nothing",
		Long: `Replace the whole table, all or nothing.

On a terminal, apply shows the changes, as plan does, and asks for confirmation.

With --yes, or if standard input or output is not a terminal, apply does not ask. It then
refuses a table that removes a service or a port which had clients in the last minute. It also
refuses one that removes more than 3 services and more than 20 % of them, and a table without
any service or destination that removes even one. --allow-deletes sets a limit in place of
these. A service counts as removed if the new table lacks it, if it loses its last
destination, or if its address is no longer a VIP. A removed VIP without services counts as
one service.

A file without the key groups removes no group, and one without the key vips removes no route,
and no VIP that has no services. apply refuses it, unless you add --allow-deletes.

A new VIP that no director can take is refused, unless you add --force.

The default timeout is 5 s longer for each MiB of the file. If standard error is a terminal, it
shows the progress after a second.`,
		Example: `  ipvs-ha apply -f table.yaml
  ipvs-ha apply -f shop.yaml -f mail.yaml
  ipvs-ha get | sed s/wlc/mh/ | ipvs-ha apply -f -
  ipvs-ha apply -f table.yaml --if-revision 12
  ipvs-ha apply -f table.yaml --yes --allow-deletes 12
  ipvs-ha apply -f shop.yaml --only 10.9.0.64/26`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.ShowProgress(cmd, o.Output)
			doc, err := o.ReadTable(cmd, files)
			if err != nil {
				return err
			}
			if err := refuseMarks(o, cmd, doc); err != nil {
				return err
			}
			if noVIPs {
				doc.VIPs = &ipvs.VIPs{Listed: true}
				doc.Groups = slices.DeleteFunc(append(ipvs.Groups{}, doc.Groups...), func(g ipvs.Group) bool { return !g.Everywhere })
			}
			w := api.Write{Replace: &doc}
			if cmd.Flags().Changed("if-revision") {
				w.IfRevision = &revision
			}
			if cmd.Flags().Changed("allow-deletes") {
				w.AllowDeletes = &deletes
			}
			w.Only = only
			if !yes && session.CanAsk(cmd) {
				if w.Only, err = replacedScope(o, cmd, only); err != nil {
					return err
				}
				return o.ApplyAsking(cmd, w)
			}
			if noVIPs && w.AllowDeletes == nil {
				if w.AllowDeletes, err = allowanceWithoutVIPs(o, cmd, w); err != nil {
					return err
				}
			}
			return o.Write(cmd, w, "")
		},
	}
	session.FileFlag(cmd, &files)
	session.NumberFlag(cmd.Flags(), &revision, "if-revision", "", 0, 0, math.MaxUint64, "apply only if the table is at this revision")
	session.NumberFlag(cmd.Flags(), &deletes, "allow-deletes", "", 0, 0, math.MaxInt32, "maximum number of services and VIPs to remove (default 3 or 20 %, whichever is more, but none with clients; with confirmation, as many as shown)")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&noVIPs, "no-vips", false, "apply the table with vips: [] and no groups other than anycast groups, while another load balancer has the addresses")
	session.OnlyFlag(cmd, &only, replaceOnly)
	session.ChangeFlags(cmd, o)
	session.NowFlag(cmd, o)
	return cmd
}

// refuseMarks returns an error if doc has withheld values, unless the user's token is limited and so changes no check.
func refuseMarks(o *session.Options, cmd *cobra.Command, doc ipvs.Document) error {
	marks := withheld.Refuse(doc.Checks)
	if marks == nil {
		return nil
	}

	granted, err := replacedScope(o, cmd, nil)
	if err != nil || len(granted) > 0 {
		return err
	}
	return marks
}

// allowanceWithoutVIPs returns the allowance with which only the usual limit applies to w, or nil if it needs none. The
// clients that the directors know of are those of the load balancer that has the addresses.
func allowanceWithoutVIPs(o *session.Options, cmd *cobra.Command, w api.Write) (*int, error) {
	view, err := o.FetchTable(cmd)
	if err != nil {
		return nil, err
	}
	want, err := w.Only.Replace(view.Table, *w.Replace)
	if err != nil {
		return nil, err
	}

	lost := impact.Deleted(view.Table, want)
	if len(impact.Cutoffs(view.Table, want)) == 0 || lost.Exceed(lost.DefaultLimit(*w.Replace), w.Only.Count(view.Table)) {
		return nil, nil
	}
	return new(impact.Allowance(view.Table, want, *w.Replace)), nil
}

const replaceOnly = "replace only these services, given as comma-separated prefixes and services, and keep all else (default: all that you may change)"

// replacedScope returns the part of the table that a command replaces: the value of --only, or else everything
// that the user may change.
func replacedScope(o *session.Options, cmd *cobra.Command, only ipvs.Scope) (ipvs.Scope, error) {
	if len(only) > 0 {
		return only, nil
	}
	err := o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
		if o.Target == "" { // the socket has no limits
			return nil
		}
		who, err := client.Whoami(ctx)
		only = who.Only
		return err
	})
	return only, err
}

// GetCommand returns the command ipvs-ha get.
func GetCommand(o *session.Options) *cobra.Command {
	var f session.Output
	var stale bool
	cmd := &cobra.Command{
		Use:   "get [SERVICE...]",
		Short: "Print the table, or some of its services",
		Long: `Print the table, or only the services that you name by key or by name. The output includes every
change committed so far. Any node can answer, as long as the cluster has a leader, or a director
of a pair serves alone; a note on standard error then says so.

--stale prints this node's own copy instead. It works without a leader, and reports the
age of the copy on standard error.

-o ipvsadm prints services and destinations as commands for ipvsadm -R. Unlike ipvsadm
-Sn, it includes the connection limits (-x and -y). Names, comments, timeouts, sync
settings and VIPs have no equivalent there and are left out. So are port lists and
snat, each with a comment and a note on standard error. -o name prints the key of each
service.

The role read gets (withheld) in place of what the health checks send, expect and pass to
commands, and so does a limited token for the checks of other teams. A note on standard
error then says so, and apply refuses the output unless it has a limited token.`,
		Example: `  ipvs-ha get > table.yaml
  ipvs-ha get web tcp://10.9.0.100:443
  ipvs-ha get -o ipvsadm`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				view, err := client.Table(ctx, stale)
				switch {
				case err != nil && !stale:
					return suggestStale(err)
				case err != nil:
					return err
				}
				if stale {
					fmt.Fprintln(cmd.ErrOrStderr(), staleness(view))
				}
				doc, only := view.Table.Document(), ""
				if len(args) > 0 {
					if doc, err = documentOf(ctx, client, view.Table, args); err != nil {
						return err
					}
					only = fmt.Sprintf(", %d of %d services", len(doc.Services), view.Table.Len())
				}
				if err := guardChecks(cmd, doc.Checks); err != nil {
					return err
				}

				out := cmd.OutOrStdout()
				switch f.Format {
				case "name":
					return session.PrintLines(out, doc.Services, func(s ipvs.Service) string { return s.Key.String() })
				case "ipvsadm":
					for i := range doc.Services {
						if note := ipvsadm.Omission(&doc.Services[i]); note != "" {
							fmt.Fprintln(cmd.ErrOrStderr(), "ipvs-ha: "+note)
						}
					}
					return ipvsadm.Write(out, ipvs.TableOf(doc.Services...))
				case "yaml":
					fmt.Fprintf(out, "# revision %d%s\n%s", view.Revision, only, drainsComment(ctx, client))
					noteWithheld(out, "# ", doc.Checks, notATable)
				}
				noteWithheld(cmd.ErrOrStderr(), "ipvs-ha: ", doc.Checks, notATable)
				text, err := configs.FormatTable(doc, f.Format)
				if err == nil {
					_, err = out.Write(text)
				}
				return err
			})
		},
	}
	f.Add(cmd, "yaml", "json", "name", "ipvsadm")
	cmd.Flags().BoolVar(&stale, "stale", false, "print this node's own copy, without asking the leader")
	return cmd
}

const notATable = "apply refuses this table, except with a limited token"

// noteWithheld prints a line that names the checks with marks, if there are any, and what follows from that.
func noteWithheld(out io.Writer, prefix string, checks ipvs.Checks, effect string) {
	if names := withheld.Names(checks); len(names) > 0 {
		fmt.Fprintf(out, "%sthe values of health checks are withheld (%s), so %s; to see them, run as root or as a member of group %s, or use an operator's token without limits\n",
			prefix, shorten.SomeOf(names), effect, api.Group)
	}
}

// documentOf returns the named services, without the settings of the table.
func documentOf(ctx context.Context, client *apiclient.Client, t ipvs.Table, names []string) (doc ipvs.Document, err error) {
	for _, name := range names {
		s, err := session.FindService(ctx, client, t, name)
		if err != nil {
			return doc, err
		}
		doc.Services = append(doc.Services, *s)
	}
	return doc, nil
}

// suggestStale adds the alternative --stale to the error of a read that found no leader.
func suggestStale(err error) error {
	var p *api.Problem
	if !errors.As(err, &p) || p.Kind != api.NoLeader && p.Kind != api.Timeout {
		return err
	}
	return api.NewProblem(p.Kind, p.Detail+"\nto see this node's own copy of the table, run: ipvs-ha get --stale")
}

// staleness describes the source and the age of a stale view.
func staleness(view api.TableView) string {
	if view.Age < 0 {
		return fmt.Sprintf("copy of %s at revision %d; no contact with a leader since startup", view.Node, view.Revision)
	}
	return fmt.Sprintf("copy of %s at revision %d; last contact with a leader %s ago", view.Node, view.Revision, view.Age.Round(time.Millisecond))
}
