package report

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// HealthCommand returns the command ipvs-ha health.
func HealthCommand(o *session.Options) *cobra.Command {
	var f session.Output
	cmd := &cobra.Command{
		Use:   "health [SERVICE|SERVER]",
		Short: "Show which real servers pass their health checks",
		Long: `Show which real servers pass their health checks.

Without an argument, health lists the servers that are not up: down, not checked yet, drained, or
back and still in slow start. With SERVICE, it lists all servers of the services with that key
or name. With the name or the address of a real server, it lists that machine in all services.
A server that is "failing, ignored" still gets connections, for example because all others fail too.

The results are those of the active director, which decide who gets new connections. SERVING
is the weight in the kernels, WEIGHT the one in the table.`,
		Example: `  ipvs-ha health
  ipvs-ha health web --watch
  ipvs-ha health rs1`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			get := func(client *apiclient.Client, ctx context.Context) (api.HealthReport, error) {
				if len(args) == 1 {
					return session.HealthOf(ctx, client, args[0])
				}
				return client.Health(ctx, api.HealthQuery{})
			}
			return session.Show(o, cmd, &f, get, func(out io.Writer, r api.HealthReport) error {
				if f.Format == "name" {
					return session.PrintLines(out, r.Servers, func(s api.ServerHealth) string { return s.Address.String() })
				}
				return printHealth(out, r, time.Now())
			})
		},
	}
	f.Add(cmd, "table", "json", "yaml", "name")
	f.AddWatch(cmd)
	return cmd
}

func printHealth(out io.Writer, r api.HealthReport, now time.Time) error {
	c := r.Count
	fmt.Fprintf(out, "servers as %s sees them: %s\n", r.Node, c.States)
	for _, warning := range r.Warnings {
		fmt.Fprintf(out, "\nattention: %s\n", warning)
	}
	if len(r.Servers) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	w := session.NewColumns(out)
	name := session.OptionalColumn(r.Servers, func(s api.ServerHealth) string { return s.Name })
	fmt.Fprintf(w, "SERVICE\tSERVER%s\tSTATE\tSINCE\tWEIGHT\tSERVING\tREASON\n", name("NAME"))
	for _, s := range r.Servers {
		since := "-"
		if !s.Since.IsZero() {
			since = max(now.Sub(s.Since), 0).Round(time.Second).String()
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%d\t%s\n", s.Service, s.Address.String()+name(s.Name), session.StateText(s.State, s.ServerPhase, s.Serving, s.Backup), since, s.Weight, s.Serving, session.OrDash(s.Cause()))
	}
	return w.Flush()
}

// ErrProbeFailed is the result of a check that does not pass. The reason has already been printed.
var ErrProbeFailed = errors.New("the check does not pass")

// CheckCommand returns the command ipvs-ha check.
func CheckCommand(o *session.Options) *cobra.Command {
	var f session.Output
	var files session.FileList
	var service string
	cmd := &cobra.Command{
		Use:   "check CHECK ADDRESS:PORT",
		Short: "Probe a real server once, and show each step",
		Long: `Probe a real server once, from the node that is asked, and show each step with its time. The
result changes nothing.

CHECK names a check in the cluster's table. With -f it names one in a table file, so that you can
try a check before you apply the file. The exit status is 1 if the check does not pass.`,
		Example: `  ipvs-ha check tcp 10.9.0.21:80
  ipvs-ha check web 10.9.0.21:80 -f table.yaml`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			address, err := typed.AddrPort(args[1])
			if err != nil {
				return &session.UsageError{Err: err}
			}
			probe := api.Probe{Check: args[0], Address: address}
			if len(files) > 0 {
				if probe.Definition, err = checkIn(o, cmd, files, args[0]); err != nil {
					return err
				}
			}
			passing := false
			get := func(client *apiclient.Client, ctx context.Context) (result api.ProbeResult, err error) {
				if service != "" {
					if probe.Service, err = o.ServiceKey(ctx, client, service); err != nil {
						return result, err
					}
				}
				result, err = client.Probe(ctx, probe)
				passing = result.Passing
				return result, err
			}
			err = session.Show(o, cmd, &f, get, func(out io.Writer, r api.ProbeResult) error { return printProbe(out, probe, r) })
			if err == nil && !passing {
				err = ErrProbeFailed
			}
			return err
		},
	}
	cmd.Flags().VarP(&files, "file", "f", "take the definition from this table `file`; several -f are merged")
	cmd.Flags().StringVar(&service, "service", "", "the virtual `service`, for a check with through: service")
	f.Add(cmd, "text", "json", "yaml")
	return cmd
}

// checkIn returns the definition of a check in a table file.
func checkIn(o *session.Options, cmd *cobra.Command, files session.FileList, name string) (*ipvs.Check, error) {
	doc, err := o.ReadTable(cmd, files)
	if err != nil {
		return nil, err
	}
	check, found := doc.Checks.Find(name)
	if !found {
		return nil, fmt.Errorf("%s defines no check %q", &files, name)
	}
	return &check, nil
}

func printProbe(out io.Writer, probe api.Probe, r api.ProbeResult) error {
	for _, step := range r.Steps {
		fmt.Fprintf(out, "%8.1f ms  %s\n", step.AfterMS, step.Text)
	}
	verdict := "passes"
	switch {
	case r.Missing:
		verdict = "has no result; the cause is on " + r.Node + ": " + r.Reason
	case !r.Passing:
		verdict = "fails: " + r.Reason
	case r.Weight > 0:
		verdict = fmt.Sprintf("passes, with the weight %d", r.Weight)
	case r.Share < 100:
		verdict = fmt.Sprintf("passes, with %d%% of its weight", r.Share)
	}
	_, err := fmt.Fprintf(out, "%8.1f ms  %s: %s %s\n", r.TookMS, r.Node, probe.Address, verdict)
	return err
}
