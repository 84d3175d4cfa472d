package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// countInterval is the time between connection counts during destination drain --wait.
var countInterval = time.Second

// drainingError reports a committed drain whose end the command did not see.
type drainingError struct{ text string }

func (e *drainingError) Error() string { return "ipvs-ha: " + e.text + "\n" }

func drainServerCommand(o *options) *cobra.Command {
	var service, reason string
	var wait bool
	cmd := &cobra.Command{
		Use:   "drain [SERVICE] ADDRESS[:PORT]",
		Short: "Send no new connections to a real server, for maintenance",
		Long: `Send no new connections to a real server, for maintenance. Open connections continue.

Without a port, the drain applies to every port of the server, and without a SERVICE, to
every virtual service. The name of a destination works too. The table stays as it is, and
a new table does not end the drain: only undrain does. The command warns if a service is
left without a healthy server.

--wait shows the number of open connections, and returns when the last one has ended. It
waits for as long as that takes, unless --timeout is set. The drain stays when you
interrupt the command.`,
		Example: `  ipvs-ha destination drain 10.9.0.21 --wait -m "new disk"
  ipvs-ha destination drain web 10.9.0.21`,
		Args: namedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := ipvs.CheckText(reason, ipvs.MaxComment); err != nil {
				return usagef("--message %w", err)
			}
			target, err := o.drainTarget(cmd, args, service)
			if err != nil {
				return err
			}
			return o.drainServer(cmd, ipvs.Drain{
				Address: target.Address, Port: target.Port, Service: target.Service, Reason: reason, By: caller(),
			}, wait)
		},
	}
	o.serviceFlag(cmd, &service)
	cmd.Flags().StringVarP(&reason, "message", "m", "", "reason, shown to other operators, at most 256 bytes")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the last connection has ended")
	o.resultFlag(cmd.Flags())
	return cmd
}

// serviceFlag adds the alternative to the optional first argument. Servers are what the shell completes.
func (o *options) serviceFlag(cmd *cobra.Command, service *string) {
	cmd.Flags().StringVar(service, "service", "", "only in this virtual `service`")
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 1 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return o.completeWith("DESTINATION", cmd, args, typed)
	}
}

func undrainServerCommand(o *options) *cobra.Command {
	var service string
	cmd := &cobra.Command{
		Use:     "undrain [SERVICE] ADDRESS[:PORT]",
		Short:   "Restore the weight of a drained real server",
		Example: "  ipvs-ha destination undrain 10.9.0.21",
		Args:    namedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			target, err := o.drainTarget(cmd, args, service)
			if err != nil {
				return err
			}
			return o.withClient(cmd, func(ctx context.Context, client *api.Client) error {
				result, err := client.UndrainServer(ctx, target)
				if err != nil {
					return err
				}
				defer warn(cmd, result.Warnings)
				return o.printResult(cmd, result, fmt.Sprintf("%s is not drained any more%s", target, inServices(target, result.Services)))
			})
		},
	}
	o.resultFlag(cmd.Flags())
	o.serviceFlag(cmd, &service)
	return o.withReason(cmd)
}

func drainedServersCommand(o *options) *cobra.Command {
	var f output
	var perService bool
	cmd := &cobra.Command{
		Use:     "drained",
		Short:   "List the drained real servers",
		Example: "  ipvs-ha destination drained",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if perService {
				return show(o, cmd, &f, (*api.Client).DrainsPerService, printDrains)
			}
			return show(o, cmd, &f, (*api.Client).Drains, printDrains)
		},
	}
	cmd.Flags().BoolVar(&perService, "per-service", false, "list a limited token's drain once for each service, as 0.4.0 does")
	f.add(cmd, "table", "json", "yaml")
	f.addWatch(cmd)
	return cmd
}

func printDrains(out io.Writer, drains []api.DrainedServer) error {
	w := newColumns(out)
	fmt.Fprintln(w, "SERVER\tSINCE\tBY\tREASON\tSERVICES")
	for _, d := range drains {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", d.Drain.Target(), zoned(d.Drain.Since),
			orDash(d.Drain.By), orDash(d.Drain.Reason), orDash(joinFirst(d.Services, len(d.Services))))
	}
	return w.Flush()
}

// inServices lists the services of t after a colon, unless t names its service itself.
func inServices(t ipvs.Target, services []ipvs.ServiceKey) string {
	switch {
	case len(services) == 0:
		return ": no service has it as a destination"
	case services[0] == t.Service:
		return ""
	}
	return ": " + joinFirst(services, len(services))
}

// drainServer commits a drain, and prints the services that it affects.
func (o *options) drainServer(cmd *cobra.Command, d ipvs.Drain, wait bool) error {
	target := d.Target()
	var result api.DrainResult
	err := o.withClient(cmd, func(ctx context.Context, client *api.Client) (err error) {
		result, err = client.DrainServer(ctx, d)
		return err
	})
	if err == nil {
		err = o.printResult(cmd, result, fmt.Sprintf("%s is drained%s", target, inServices(target, result.Services)))
	}
	if err != nil {
		return err
	}
	warn(cmd, result.Warnings)
	if wait {
		return o.awaitNoConnections(cmd, target)
	}
	if result.Pending != "" {
		return &drainingError{fmt.Sprintf("%s may still get new connections: %s", target, result.Pending)}
	}
	return nil
}

// awaitNoConnections prints the number of open connections of a drained server whenever it
// changes, and returns when there are none. A failed count is retried, because a failover may be
// the reason.
func (o *options) awaitNoConnections(cmd *cobra.Command, t ipvs.Target) error {
	client, ctx, cancel, err := o.client(cmd)
	if err != nil {
		return err
	}
	defer cancel()
	if !cmd.Flags().Changed("timeout") {
		ctx = cmd.Context()
	}
	out := cmd.OutOrStdout()
	if o.output != "text" { // the result is already there
		out = cmd.ErrOrStderr()
	}
	shown := ""
	for {
		line, done := countConnections(ctx, client, t)
		if ctx.Err() == nil && line != shown {
			fmt.Fprintln(out, line)
			shown = line
		}
		if done {
			return nil
		}
		if !notify.Sleep(ctx, countInterval) {
			undo := "ipvs-ha destination undrain " + serverOf(t)
			if t.Service != (ipvs.ServiceKey{}) {
				undo += " --service " + t.Service.String()
			}
			reason := "interrupted"
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				reason = "timed out"
			}
			return &drainingError{fmt.Sprintf("%s; %s stays drained; to end the drain, run: %s", reason, t, undo)}
		}
	}
}

// countConnections returns a line about the open connections of t, and whether there are none and
// no new ones can arrive.
func countConnections(ctx context.Context, client *api.Client, t ipvs.Target) (line string, done bool) {
	c, err := client.Connections(ctx, t)
	switch {
	case err != nil:
		return "cannot count the connections: " + message(err), false
	case c.Receiving > 0:
		return fmt.Sprintf("open connections: %d; %s still sends new ones", c.Open, c.Node), false
	}
	return fmt.Sprintf("open connections: %d", c.Open), c.Open == 0
}

// drainsComment returns a line for table files that names the drained servers, whose weights in
// the table have no effect. It is empty if there are none, or if the agent does not list them.
func drainsComment(ctx context.Context, client *api.Client) string {
	drains, err := client.Drains(ctx)
	if err != nil || len(drains) == 0 {
		return ""
	}
	names := shorten.Names(drains, 8, func(d api.DrainedServer) string { return d.Drain.Target().String() })
	return fmt.Sprintf("# drained: %s; see: ipvs-ha destination drained\n", shorten.List(names, len(drains), ", "))
}

// serverOf returns t without its service, as an argument.
func serverOf(t ipvs.Target) string { return ipvs.Target{Address: t.Address, Port: t.Port}.String() }
