package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/host"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/members"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/migrate"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/report"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/table"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// run executes one command line and returns the exit status.
func run(ctx context.Context, version string, args []string, in io.Reader, out, errOut io.Writer) int {
	root := newRoot(version)
	root.SetArgs(args)
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error { return checkRepeated(cmd, args) }
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(errOut)
	var alone atomic.Pointer[string]
	var outdated atomic.Bool
	ctx = api.OnOutdated(ctx, func() { outdated.Store(true) })
	err := root.ExecuteContext(api.OnAlone(ctx, func(director string) { alone.Store(&director) }))
	switch director := alone.Load(); {
	case api.KindOf(err) == api.NoLeader: // that error says it already
	case outdated.Load():
		fmt.Fprintln(errOut, "warning: this may be old: the node that has answered lacks any change that was accepted without it, and may have some whose outcome was unknown")
	case director != nil:
		fmt.Fprintf(errOut, "note: %s serves alone: this has every acknowledged change, and perhaps some whose outcome was unknown\n", *director)
	}
	var pending *session.PendingError
	var stillActive *members.StillActiveError
	var old *ipvsadm.Error
	var draining *table.DrainingError
	var usage *session.UsageError
	switch {
	case err == nil:
		return session.ExitOK
	case errors.Is(err, session.ErrChanges):
		return session.ExitChanges
	case errors.Is(err, session.ErrAttention), errors.Is(err, report.ErrProbeFailed):
		return session.ExitFailed
	case errors.As(err, &old):
		fmt.Fprintln(errOut, source.EscapeLines(old.Text))
		return old.Status
	case errors.As(err, &pending), errors.As(err, &stillActive), errors.As(err, &draining):
		fmt.Fprint(errOut, source.EscapeLines(err.Error()))
		return session.ExitPending
	}
	text := "ipvs-ha: " + source.EscapeLines(session.ErrorText(err))
	if p := session.Priorities["ERROR"]; session.IsJournal(errOut) {
		text = p + strings.ReplaceAll(text, "\n", "\n"+p)
	}
	fmt.Fprintln(errOut, text)
	switch {
	case errors.As(err, &usage):
		fmt.Fprintln(errOut, "run the command with --help to see its usage")
		return session.ExitUsage
	case api.KindOf(err) == api.Unknown:
		return session.ExitUnknown
	}
	return host.FailureStatus(err)
}

func newRoot(version string) *cobra.Command {
	version = cmp.Or(version, release.Version)
	o := session.Options{Version: version, Timeout: api.DefaultTimeout}
	root := &cobra.Command{
		Use:   "ipvs-ha",
		Short: "Keep virtual addresses and IPVS load balancers highly available",
		Long: `ipvs-ha runs highly available Linux IPVS load balancers, or keeps a virtual address (VIP) in
front of a program such as haproxy. Its hosts, the directors, share one table of VIPs and
services, which you can change on any of them. When one fails, another takes over.
Begin with ipvs-ha setup. The packages put the manual into /usr/share/doc/ipvs-ha.`,
		Example: `  # A load balancer on two hosts; setup prints the next steps
  ipvs-ha setup --peer 10.9.0.12
  sysctl -w net.ipv4.ip_forward=1   # on each director, for --snat
  ipvs-ha service add tcp://10.9.0.100:80 --snat --server 10.9.0.21,10.9.0.22 --checks tcp
  ipvs-ha status

  # A VIP for haproxy on two hosts
  ipvs-ha setup --peer 10.9.0.12 --program haproxy --initial-vip 10.9.0.100`,
		SilenceErrors: true,
		SilenceUsage:  true,
		Version:       session.VersionText(version),
		Args:          cobra.NoArgs,
		RunE:          session.RequireSubcommand,
	}
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetFlagErrorFunc(session.FlagError)
	root.AddCommand(host.AgentCommand(version), host.CheckerCommand(), members.ClusterCommand(), members.LoginCommand(), members.LogoutCommand(), members.RelayCommand(), migrate.ImportCommand(), host.ReleaseCommand(), host.ReloadCommand(), host.SetupCommand(), host.TurnCommand(), versionCommand(version), manCommand(root, version))
	for _, c := range []*cobra.Command{
		table.ApplyCommand(&o), table.PlanCommand(&o), table.GetCommand(&o), table.EditCommand(&o), table.VIPCommand(&o), table.ServiceCommand(&o), table.DestinationCommand(&o),
		table.HistoryCommand(&o), table.RollbackCommand(&o), table.ConfirmCommand(&o), table.BackupCommand(&o), table.RestoreCommand(&o),
		report.StatusCommand(&o), report.TopCommand(&o), report.HealthCommand(&o), report.CheckCommand(&o), report.WhyCommand(&o), report.EventsCommand(&o), report.OutagesCommand(&o), members.MembersCommand(&o), members.RecoverCommand(&o), members.TransferCommand(&o), members.ReconcileCommand(&o), report.TimingCommand(&o),
		members.DrainCommand(&o), members.UndrainCommand(&o), members.PreferCommand(&o), report.HooksCommand(&o), report.ForgetCommand(&o), members.TokenCommand(&o), report.UICommand(&o),
	} {
		c.PersistentFlags().StringVar(&o.API, "api", "", "`address` of the agent's API: unix:///PATH, ssh://[USER@]HOST or https://HOST:PORT (default $IPVS_HA_API, the current cluster or "+session.DefaultAPI+")")
		session.MarkCommaList(c.PersistentFlags(), "api")
		c.PersistentFlags().StringVar(&o.Cluster, "cluster", "", "`name` of a cluster from ipvs-ha login (default $IPVS_HA_CLUSTER or the current one)")
		c.PersistentFlags().Var((*session.TimeoutValue)(&o.Timeout), "timeout", "time to wait for the result, at most 10m")
		session.ChoiceFlag(c.PersistentFlags(), &o.Color, "color", "", "color the output: auto (on a terminal, unless $NO_COLOR is set), always or never", "auto", "always", "never")
		root.AddCommand(c)
	}
	root.AddCommand(host.DoctorCommand(&o))
	root.AddCommand(migrate.IpvsadmCommand(&o))
	root.AddCommand(table.ValidateCommand(), table.SchemaCommand())
	groupCommands(root)
	checkArguments(root)
	session.TakeYesAndNo(root)
	session.TakeLines(root)
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	complete(&o, root)
	return root
}

// checkArguments turns the argument errors of c and its subcommands into usage errors.
func checkArguments(c *cobra.Command) {
	if check := c.Args; check != nil {
		c.Args = func(cmd *cobra.Command, args []string) error {
			if err := check(cmd, args); err != nil {
				return session.Usagef("%s%w%s", session.CommandPath(cmd), err, session.Suggestion(cmd, args))
			}
			return nil
		}
	}
	for _, sub := range c.Commands() {
		checkArguments(sub)
	}
}
