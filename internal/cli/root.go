package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/localagent"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/screen"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Exit statuses, part of the interface that scripts rely on.
const (
	exitOK      = 0
	exitFailed  = 1 // refused or failed; status --check: something needs attention
	exitUsage   = 2
	exitUnknown = 3 // outcome unknown
	exitPending = 4 // committed, but not yet in every kernel, or a drained director is still active, or a drained server still has connections
	exitRemoved = 5 // agent: the node was removed, or its data directory is a copy or damaged
	exitDisk    = 6 // agent: the disk of its data directory stalls or fails
	exitChanges = 7 // plan --exit-code: apply would change the table; setup --exit-code: it has changed something
)

const defaultAPI = "unix:///run/ipvs-ha/api.sock"

var thisHost = localagent.Host{Config: defaultConfig, Socket: strings.TrimPrefix(defaultAPI, "unix://")}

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

// message returns the text of err for the user, with the next step where there is one.
func message(err error) string {
	var absent *apiclient.NoAgentError
	if errors.As(err, &absent) && absent.Socket == thisHost.Socket {
		return strings.Replace(err.Error(), absent.Error(), "no agent answers at "+absent.Socket, 1) + "\n" + thisHost.Advice()
	}
	var p *api.Problem
	if !errors.As(err, &p) {
		return err.Error()
	}
	switch p.Kind {
	case api.Unknown:
		return "outcome unknown: " + p.Detail + "\nthe change may be committed, now or later; check with: ipvs-ha get"
	case api.NoLeader:
		return p.Detail + "\ncheck the nodes with: ipvs-ha status"
	case api.Internal, api.Timeout:
		return strings.ReplaceAll(string(p.Kind), "-", " ") + ": " + p.Detail
	}
	return p.Detail
}

// usageError reports an invalid command line.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }

func usagef(format string, args ...any) error { return &usageError{fmt.Errorf(format, args...)} }

// options are the flags that client commands share.
type options struct {
	api     string
	cluster string // a name in the clusters file
	target  string // the cluster or address in use; empty: the agent of this host
	dev     string // the socket of the --dev agent that stands in for the agent of this host
	timeout time.Duration
	color   string
	wait    string
	output  string // this and the following fields are for commands that change the table
	message string
	force   bool
	confirm ipvs.Seconds // 0: no confirmation

	version  string           // of this program
	progress *screen.Progress // nil: none is shown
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

// completedAs is the key of a command's annotation that names one placeholder by which the shell completes all
// of its arguments.
const completedAs = "completed as"

// namedArgs checks that the arguments match the names in the command's usage line, of which
// those in brackets are optional. The last may repeat if it has "...".
func namedArgs(cmd *cobra.Command, args []string) error {
	names := strings.Fields(cmd.Use)[1:]
	required := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return strings.HasPrefix(name, "[") })
	switch usage := strings.TrimSuffix(cmd.CommandPath(), cmd.Name()) + cmd.Use; {
	case len(args) > len(names) && !strings.Contains(cmd.Use, "..."):
		return fmt.Errorf("unexpected argument %q; usage: %s", args[len(names)], usage)
	case len(args) < len(required):
		return fmt.Errorf("%s is missing; usage: %s", strings.TrimSuffix(required[len(args)], "..."), usage)
	}
	return nil
}

// requireSubcommand is the RunE of a command that only groups subcommands.
func requireSubcommand(cmd *cobra.Command, _ []string) error {
	if !cmd.HasParent() {
		return usagef("missing subcommand, such as setup, status or apply")
	}
	var names []string
	for _, sub := range cmd.Commands() {
		names = append(names, sub.Name())
	}
	return usagef("%smissing subcommand: %s", commandPath(cmd), anyOf(names))
}

// commandPath returns the path of cmd without the program name, as the start of an error
// message: "service add: ".
func commandPath(cmd *cobra.Command) string {
	_, path, sub := strings.Cut(cmd.CommandPath(), " ")
	if !sub {
		return ""
	}
	return path + ": "
}

// client returns a client for the agent and a context that expires after --timeout.
func (o *options) client(cmd *cobra.Command) (*apiclient.Client, context.Context, context.CancelFunc, error) {
	known := o.dev
	client, err := o.connect()
	if err != nil {
		return nil, nil, nil, err
	}
	if o.dev != known {
		o.progress.Erase()
		fmt.Fprintf(cmd.ErrOrStderr(), "note: using the --dev agent at unix://%s\n", o.dev)
	}
	ctx, cancel := context.WithTimeout(api.WithReason(cmd.Context(), caller(), o.message), o.timeout)
	return client, ctx, func() { cancel(); client.Close() }, nil
}

// withClient calls do with a client for the agent.
func (o *options) withClient(cmd *cobra.Command, do func(context.Context, *apiclient.Client) error) error {
	client, ctx, cancel, err := o.client(cmd)
	if err != nil {
		return err
	}
	defer cancel()
	return do(ctx, client)
}
