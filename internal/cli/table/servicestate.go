package table

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/tablediff"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func listServicesCommand(o *session.Options) *cobra.Command {
	var f session.Output
	var order string
	var query api.ServicesQuery
	cmd := &cobra.Command{
		Use:   "list [TEXT]",
		Short: "List the virtual services with their health and traffic",
		Long: `List the virtual services with their health and traffic, the ones with faults first. With
TEXT, list only services that have it in their key or name.

SERVERS counts the destinations by their state. An idle one does not fail, but gets no new
connections, such as a backup. The traffic is that of the active director, or of all
directors for the address of a group. With droute and tunnel, replies to clients bypass
the directors, so OUT/S is 0.`,
		Example: `  ipvs-ha service list
  ipvs-ha service list shop --sort bytes -o wide`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			query.Sort, query.Match = api.ServicesOrder(order), strings.Join(args, "")
			get := func(client *apiclient.Client, ctx context.Context) (api.ServicesReport, error) {
				return client.Services(ctx, query)
			}
			return session.Show(o, cmd, &f, get, func(out io.Writer, r api.ServicesReport) error {
				if f.Format == "name" {
					return session.PrintLines(out, r.Services, func(s api.ServiceState) string { return s.Service.String() })
				}
				return printServices(out, r, f.Format == "wide", time.Now())
			})
		},
	}
	f.Add(cmd, "table", "wide", "json", "yaml", "name")
	f.AddWatch(cmd)
	session.ChoiceFlag(cmd.Flags(), &order, "sort", "", "order: trouble (faults first), table, connections or bytes (most first)", "trouble", "table", "connections", "bytes")
	cmd.Flags().BoolVar(&query.Trouble, "trouble", false, "list only services with a fault")
	session.NumberFlag(cmd.Flags(), &query.Limit, "limit", "", api.DefaultServices, 1, api.MaxServices, "maximum number of services, 1 to 2000")
	return cmd
}

func printServices(out io.Writer, r api.ServicesReport, wide bool, now time.Time) error {
	if len(r.Services) > 0 {
		w := session.NewColumns(out)
		header := "SERVICE\tNAME\tSCHEDULER\tSERVERS\tCONN/S\tIN/S\tOUT/S"
		if wide {
			header += "\tOPEN\tFAULT"
		}
		fmt.Fprintln(w, header)
		for _, s := range r.Services {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%s\t%s", s.Service, session.OrDash(s.Name), s.Scheduler, s.States,
				s.ConnectionsPerSecond, session.BytesText(s.IncomingBytesPerSecond), session.BytesText(s.OutgoingBytesPerSecond))
			if wide {
				fmt.Fprintf(w, "\t%d\t%s", s.Open, session.OrDash(s.Fault))
			}
			fmt.Fprintln(w)
		}
		if err := w.Flush(); err != nil {
			return err
		}
		fmt.Fprintln(out)
	}
	_, err := fmt.Fprintln(out, session.ServicesSummary(r, now))
	return err
}

func showServiceCommand(o *session.Options) *cobra.Command {
	var f session.Output
	cmd := &cobra.Command{
		Use:   "show SERVICE",
		Short: "Show one virtual service with its settings, servers, health and traffic",
		Long: `Show one virtual service with its settings, servers, health and traffic.

SERVICE is a key, such as tcp://10.9.0.100:80, or the name of a service.`,
		Example: `  ipvs-ha service show web`,
		Args:    session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "" {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning: SERVICE is empty, which stands for the first service of: ipvs-ha service list")
			}
			var settings ipvs.Service
			get := func(client *apiclient.Client, ctx context.Context) (api.ServicesReport, error) {
				report, err := client.Services(ctx, api.ServicesQuery{Service: args[0]})
				if err != nil {
					return report, err
				}
				if len(report.Services) == 0 {
					return report, session.Usagef("the table has no services")
				}
				settings, _, err = client.Service(ctx, report.Services[0].Service)
				return report, err
			}
			return session.Show(o, cmd, &f, get, func(out io.Writer, r api.ServicesReport) error {
				err := printService(out, settings, r.Services[0], time.Now())
				if len(r.Unknown) > 0 {
					fmt.Fprintf(out, "\nattention: %s\n", session.UnknownShares(r))
				}
				return err
			})
		},
	}
	f.Add(cmd, "table", "json", "yaml")
	f.AddWatch(cmd)
	return cmd
}

func printService(out io.Writer, settings ipvs.Service, s api.ServiceState, now time.Time) error {
	forward := map[netip.AddrPort]string{}
	for _, d := range settings.Destinations {
		forward[d.Addr] = d.Forward.String()
	}
	settings.Destinations = nil
	for _, line := range tablediff.ServiceLines(&settings) {
		fmt.Fprintln(out, strings.TrimLeft(line, " -"))
	}
	fmt.Fprintf(out, "\n%s\nservers: %s\nopen connections: %d, new: %d/s, in: %s/s, out: %s/s\n", cmp.Or(s.Fault, "no faults"), s.States,
		s.Open, s.ConnectionsPerSecond, session.BytesText(s.IncomingBytesPerSecond), session.BytesText(s.OutgoingBytesPerSecond))
	if len(s.Destinations) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	w := session.NewColumns(out)
	name := session.OptionalColumn(s.Destinations, func(d api.DestinationState) string { return d.Name })
	fmt.Fprintf(w, "SERVER%s\tSTATE\tSINCE\tWEIGHT\tACTIVE\tINACTIVE\tCONN/S\tIN/S\tOUT/S\tFORWARD\n", name("NAME"))
	for _, d := range s.Destinations {
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%d\t%d\t%s\t%s\t%s\n", d.Address.String()+name(d.Name), session.StateText(d.State, d.ServerPhase, d.Serving, d.Backup), sinceText(d.Since, now), d.Weight, d.Active, d.Inactive,
			d.ConnectionsPerSecond, session.BytesText(d.IncomingBytesPerSecond), session.BytesText(d.OutgoingBytesPerSecond), session.OrDash(forward[d.Address]))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	gap := "\n"
	for _, d := range s.Destinations {
		if d.Reason != "" {
			fmt.Fprintf(out, "%s%s is %s: %s\n", gap, serverText(d), api.ServerStateText(d.State, d.Serving), d.Reason)
			gap = ""
		}
	}
	return nil
}

// serverText returns the address of a destination, and its name if it has one.
func serverText(d api.DestinationState) string {
	if d.Name == "" {
		return d.Address.String()
	}
	return fmt.Sprintf("%s (%s)", d.Address, d.Name)
}

// sinceText returns the time since the start of a state, which is zero if it is not known.
func sinceText(since, now time.Time) string {
	if since.IsZero() {
		return "-"
	}
	return api.Age(int64(max(now.Sub(since), 0).Seconds()))
}
