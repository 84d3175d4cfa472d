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
		fmt.Fprintln(errOut, "warning: this may be old: the director that has answered lacks any change that was accepted while it was stopped")
	case director != nil:
		fmt.Fprintf(errOut, "note: %s serves alone: this has every acknowledged change, and perhaps some whose outcome was unknown\n", *director)
	}
	var pending *pendingError
	var stillActive *stillActiveError
	var old *ipvsadm.Error
	var draining *drainingError
	var usage *usageError
	switch {
	case err == nil:
		return exitOK
	case errors.Is(err, errChanges):
		return exitChanges
	case errors.Is(err, errAttention), errors.Is(err, errProbeFailed):
		return exitFailed
	case errors.As(err, &old):
		fmt.Fprintln(errOut, source.EscapeLines(old.Text))
		return old.Status
	case errors.As(err, &pending), errors.As(err, &stillActive), errors.As(err, &draining):
		fmt.Fprint(errOut, source.EscapeLines(err.Error()))
		return exitPending
	}
	text := "ipvs-ha: " + source.EscapeLines(message(err))
	if p := priorities["ERROR"]; isJournal(errOut) {
		text = p + strings.ReplaceAll(text, "\n", "\n"+p)
	}
	fmt.Fprintln(errOut, text)
	switch {
	case errors.As(err, &usage):
		fmt.Fprintln(errOut, "run the command with --help to see its usage")
		return exitUsage
	case api.KindOf(err) == api.Unknown:
		return exitUnknown
	}
	return failureStatus(err)
}

func newRoot(version string) *cobra.Command {
	version = cmp.Or(version, release.Version)
	o := options{version: version, timeout: api.DefaultTimeout}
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
  ipvs-ha service add tcp://10.9.0.100:80 --add-vip --snat --server 10.9.0.21,10.9.0.22 --checks tcp
  ipvs-ha status

  # A VIP for haproxy on two hosts
  ipvs-ha setup --peer 10.9.0.12 --program haproxy --initial-vip 10.9.0.100`,
		SilenceErrors: true,
		SilenceUsage:  true,
		Version:       versionText(version),
		Args:          cobra.NoArgs,
		RunE:          requireSubcommand,
	}
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetFlagErrorFunc(flagError)
	root.AddCommand(agentCommand(version), checkerCommand(), clusterCommand(), loginCommand(), logoutCommand(), relayCommand(), importCommand(), releaseCommand(), reloadCommand(), setupCommand(), turnCommand(), versionCommand(version), manCommand(root, version))
	for _, c := range []*cobra.Command{
		applyCommand(&o), planCommand(&o), getCommand(&o), editCommand(&o), vipCommand(&o), serviceCommand(&o), destinationCommand(&o),
		historyCommand(&o), rollbackCommand(&o), confirmCommand(&o), backupCommand(&o), restoreCommand(&o),
		statusCommand(&o), topCommand(&o), healthCommand(&o), checkCommand(&o), whyCommand(&o), eventsCommand(&o), outagesCommand(&o), membersCommand(&o), recoverCommand(&o), transferCommand(&o), reconcileCommand(&o), timingCommand(&o),
		drainCommand(&o), undrainCommand(&o), preferCommand(&o), hooksCommand(&o), forgetCommand(&o), tokenCommand(&o), uiCommand(&o),
	} {
		c.PersistentFlags().StringVar(&o.api, "api", "", "`address` of the agent's API: unix:///PATH, ssh://[USER@]HOST or https://HOST:PORT (default $IPVS_HA_API, the current cluster or "+defaultAPI+")")
		c.PersistentFlags().StringVar(&o.cluster, "cluster", "", "`name` of a cluster from ipvs-ha login (default $IPVS_HA_CLUSTER or the current one)")
		c.PersistentFlags().Var((*timeoutValue)(&o.timeout), "timeout", "time to wait for the result, at most 10m")
		choiceFlag(c.PersistentFlags(), &o.color, "color", "", "color the output: auto (on a terminal, unless $NO_COLOR is set), always or never", "auto", "always", "never")
		root.AddCommand(c)
	}
	root.AddCommand(doctorCommand(&o))
	root.AddCommand(ipvsadmCommand(&o))
	root.AddCommand(validateCommand(), schemaCommand())
	groupCommands(root)
	checkArguments(root)
	takeYesAndNo(root)
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	o.complete(root)
	return root
}

// checkArguments turns the argument errors of c and its subcommands into usage errors.
func checkArguments(c *cobra.Command) {
	if check := c.Args; check != nil {
		c.Args = func(cmd *cobra.Command, args []string) error {
			if err := check(cmd, args); err != nil {
				return usagef("%s%w%s", commandPath(cmd), err, suggestion(cmd, args))
			}
			return nil
		}
	}
	for _, sub := range c.Commands() {
		checkArguments(sub)
	}
}
