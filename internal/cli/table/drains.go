package table

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// DrainingError reports a committed drain whose end the command did not see.
type DrainingError struct{ text string }

func (e *DrainingError) Error() string { return "ipvs-ha: " + e.text + "\n" }

func drainServerCommand(o *session.Options) *cobra.Command {
	var service, reason string
	var wait bool
	var limit session.DeadlineValue
	cmd := &cobra.Command{
		Use:   "drain [SERVICE] SERVER",
		Short: "Send no new connections to a real server, for maintenance",
		Long: `Send no new connections to a real server, for maintenance. Open connections continue.

SERVER is a name, ADDRESS or ADDRESS:PORT. A name stands for the machine, with its IPv4 and
IPv6 addresses, even those that it gets later. Without a port, the drain applies to every
port, and without a SERVICE, to every virtual service. Where several names share an address,
each stands only for its own ports.

The table stays as it is, and a new table does not end the drain: only undrain does. The
command warns if a service is left without a healthy server.

--deadline ends the connections that are still open after that time; 0 means now. UDP flows
then move to other servers, and TCP connections break. Repeating the command can bring the
deadline forward, but never postpones it. It also shortens the delete_delay of a deleted server.

--wait shows the number of open connections, and returns when the last one has ended. It
waits for as long as that takes, unless --timeout is set. The drain stays when you
interrupt the command.

If the table has persistent_clients: stay, persistent services turn away only new clients.
--wait then also waits until the others' persistence has expired, and --deadline moves them.`,
		Example: `  ipvs-ha destination drain rs1 --wait -m "new disk"
  ipvs-ha destination drain web 10.9.0.21 --deadline 5m --wait`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := ipvs.CheckText(reason, ipvs.MaxComment); err != nil {
				return session.Usagef("--message %w", err)
			}
			subject, err := readSubject(o, cmd, args, service)
			if err != nil {
				return err
			}
			return drainServer(o, cmd, subject, ipvs.Drain{Reason: reason, By: session.Caller(), Deadline: limit.Deadline}, wait)
		},
	}
	serviceFlag(cmd, &service)
	cmd.Flags().StringVarP(&reason, "message", "m", "", "reason, shown to other operators, at most 256 bytes")
	cmd.Flags().Var(&limit, "deadline", "end the remaining connections after this time, such as 5m; 0: now")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the last connection has ended")
	o.ResultFlag(cmd.Flags())
	return cmd
}

// serviceFlag adds the alternative to the optional first argument. Servers are what the shell completes.
func serviceFlag(cmd *cobra.Command, service *string) {
	cmd.Flags().StringVar(service, "service", "", "only in this virtual `service`")
	cmd.Annotations = map[string]string{session.CompletedAs: "DESTINATION"}
}

func undrainServerCommand(o *session.Options) *cobra.Command {
	var service string
	cmd := &cobra.Command{
		Use:   "undrain [SERVICE] SERVER",
		Short: "Restore the weight of a drained real server",
		Long: `Restore the weight of a drained real server. SERVER is a name, ADDRESS or ADDRESS:PORT.

The name or an address of a machine ends the drain of that machine, even after you have
deleted it. Drains of a single port or service stay, because they may be a colleague's. The
command lists them, each with the command that ends it.`,
		Example: `  ipvs-ha destination undrain rs1
  ipvs-ha destination undrain web 10.9.0.21:80`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			subject, err := readSubject(o, cmd, args, service)
			if err != nil {
				return err
			}
			return undrainServer(o, cmd, subject)
		},
	}
	o.ResultFlag(cmd.Flags())
	serviceFlag(cmd, &service)
	return o.WithReason(cmd)
}

func drainedServersCommand(o *session.Options) *cobra.Command {
	var f session.Output
	var perService bool
	cmd := &cobra.Command{
		Use:     "drained",
		Short:   "List the drained real servers, and deleted ones within their delete_delay",
		Example: "  ipvs-ha destination drained",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if perService {
				return session.Show(o, cmd, &f, (*apiclient.Client).DrainsPerService, printDrains)
			}
			return session.Show(o, cmd, &f, (*apiclient.Client).Drains, printDrains)
		},
	}
	cmd.Flags().BoolVar(&perService, "per-service", false, "list a limited token's drain once for each service")
	f.Add(cmd, "table", "json", "yaml")
	f.AddWatch(cmd)
	return cmd
}

func printDrains(out io.Writer, drains []api.DrainedServer) error {
	w := session.NewColumns(out)
	deadline := session.OptionalColumn(drains, deadlineOf)
	name := session.OptionalColumn(drains, nameOf)
	fmt.Fprintf(w, "SERVER%s\tSINCE%s\tBY\tREASON\tSERVICES\n", name("NAME"), deadline("DEADLINE"))
	for _, d := range drains {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", d.Drain.Target().String()+name(nameOf(d)), session.Zoned(d.Drain.Since)+deadline(deadlineOf(d)),
			session.OrDash(d.Drain.By), session.OrDash(d.Drain.Reason), session.OrDash(session.JoinFirst(d.Services, len(d.Services))))
	}
	return w.Flush()
}

func nameOf(d api.DrainedServer) string {
	if d.Deleted != nil {
		return d.Deleted.Name
	}
	return d.Drain.Name
}

func deadlineOf(d api.DrainedServer) string {
	switch {
	case d.Drain.Ended:
		return "passed"
	case d.Drain.Deadline.Set:
		return session.Zoned(d.Drain.End())
	}
	return ""
}

// inServices lists the services of t after a colon, unless t names its service itself.
func inServices(t ipvs.Target, services []ipvs.ServiceKey) string {
	switch {
	case len(services) == 0:
		return ": no service has it as a destination"
	case services[0] == t.Service:
		return ""
	}
	return ": " + session.JoinFirst(services, len(services))
}

// drainOutcome joins the results for the addresses of one server.
type drainOutcome struct {
	result api.DrainResult
	lines  []string
}

func (o *drainOutcome) add(r api.DrainResult, line string) {
	o.lines = append(o.lines, line)
	if len(o.lines) == 1 {
		o.result = r
		return
	}
	all := &o.result
	all.Changed = all.Changed || r.Changed
	all.Ended = all.Ended && r.Ended
	all.Deleted = all.Deleted && r.Deleted
	all.Services = append(all.Services, r.Services...)
	all.Servers = append(all.Servers, r.Servers...)
	all.Warnings = append(all.Warnings, r.Warnings...)
	all.Pending = cmp.Or(all.Pending, r.Pending)
	all.Deadline = laterDeadline(all.Deadline, r.Deadline)
}

// laterDeadline takes the zero time for never.
func laterDeadline(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && a.After(b) {
		return a
	}
	return b
}

// printOutcome prints what was done, even if failed has stopped the command before the server's last address.
func printOutcome(o *session.Options, cmd *cobra.Command, done drainOutcome, failed error) error {
	if len(done.lines) == 0 {
		return failed
	}
	defer session.Warn(cmd, done.result.Warnings)
	return cmp.Or(failed, o.PrintResult(cmd, done.result, strings.Join(done.lines, "\n")))
}

// drainServer commits d for s, and prints the services that it affects.
func drainServer(o *session.Options, cmd *cobra.Command, s drainSubject, d ipvs.Drain, wait bool) error {
	var done drainOutcome
	targets, err := s.askByName(o, cmd, func(ctx context.Context, client *apiclient.Client) error {
		named := d
		named.Name, named.Service = s.name, s.Service
		result, err := client.DrainServer(ctx, named)
		if err == nil {
			done.add(result, drainedText(s.describe(result.Servers), s.Target, result))
		}
		return err
	})
	if err != nil {
		return err
	}

	for _, t := range targets {
		d.Address, d.Port, d.Service = t.Address, t.Port, t.Service
		// Each address has its own timeout, because the agent may spend all of it waiting for a kernel.
		err := o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
			result, err := client.DrainServer(ctx, d)
			if err == nil {
				done.add(result, drainedText(t.String(), t, result))
			}
			return err
		})
		if err != nil {
			return printOutcome(o, cmd, done, err)
		}
	}
	if err := printOutcome(o, cmd, done, nil); err != nil {
		return err
	}

	if targets == nil {
		targets = machine.Servers(done.result.Servers).Targets(s.Target)
	}
	if wait {
		return awaitNoConnections(o, cmd, s.name, targets, done.result)
	}
	if pending := done.result.Pending; pending != "" {
		return &DrainingError{fmt.Sprintf("%s may still get new connections: %s", session.JoinFirst(targets, len(targets)), pending)}
	}
	return nil
}

func drainedText(server string, t ipvs.Target, r api.DrainResult) string {
	state := "is drained"
	if r.Deleted {
		state = "is deleted, and stays out only until it is added again"
	}
	text := fmt.Sprintf("%s %s%s", server, state, inServices(t, r.Services))
	switch {
	case r.Ended:
		return text + "; its connections are ended"
	case !r.Deadline.IsZero():
		return text + "; its remaining connections end at " + session.Zoned(r.Deadline)
	}
	return text
}

// undrainServer ends the drain of s. If that has several targets, it is enough that one of them was drained.
func undrainServer(o *session.Options, cmd *cobra.Command, s drainSubject) error {
	var done drainOutcome
	add := func(server string, r api.DrainResult) {
		done.add(r, server+" is not drained any more"+inServices(s.Target, r.Services))
	}
	targets, err := s.askByName(o, cmd, func(ctx context.Context, client *apiclient.Client) error {
		result, err := client.UndrainMachine(ctx, s.name, s.Service)
		if err == nil {
			add(s.describe(result.Servers), result)
		}
		return err
	})
	if err != nil || len(targets) == 0 {
		return printOutcome(o, cmd, done, err)
	}

	err = o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
		var absent []error
		for _, t := range targets {
			switch result, err := client.UndrainServer(ctx, t); {
			case err == nil && len(result.Servers) > 1:
				add(machine.Describe("the machine at "+serversText(result.Servers), t), result)
			case err == nil:
				add(t.String(), result)
			case api.KindOf(err) == api.NotFound:
				absent = append(absent, err)
			default:
				return err
			}
		}
		if len(absent) == len(targets) {
			return absent[0]
		}
		for _, err := range absent {
			done.result.Warnings = append(done.result.Warnings, api.Warning{Code: impact.Drained, Message: session.ErrorText(err)})
		}
		return nil
	})
	return printOutcome(o, cmd, done, err)
}

// drainsComment returns a line for table files that names the drained servers, whose weights in
// the table have no effect. It is empty if there are none, or if the agent does not list them.
func drainsComment(ctx context.Context, client *apiclient.Client) string {
	drains, err := Undrainable(ctx, client)
	if err != nil || len(drains) == 0 {
		return ""
	}
	names := shorten.Names(drains, 8, func(d api.DrainedServer) string { return d.Drain.Target().String() })
	return fmt.Sprintf("# drained: %s; see: ipvs-ha destination drained\n", shorten.List(names, len(drains), ", "))
}

// Undrainable returns the drains without the deleted servers.
func Undrainable(ctx context.Context, client *apiclient.Client) ([]api.DrainedServer, error) {
	drains, err := client.Drains(ctx)
	drains, _ = api.SplitDrains(drains)
	return drains, err
}

// ServerOf returns t without its service, as an argument.
func ServerOf(t ipvs.Target) string { return ipvs.Target{Address: t.Address, Port: t.Port}.String() }
