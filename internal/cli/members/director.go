package members

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

// StillActiveError reports a committed drain of a director that no other can replace.
type StillActiveError struct {
	node string
	api.MemberConfigured
}

func (e *StillActiveError) Error() (text string) {
	indented := func(lines string) string { return "\n  " + strings.ReplaceAll(lines, "\n", "\n  ") + "\n" }
	if e.StillActive != "" {
		text = "ipvs-ha: " + e.node + " is drained but still active, because no other director can take over:" + indented(e.StillActive)
	}
	if e.Unserved != "" {
		text += "ipvs-ha: " + e.node + " is drained, but other directors have not taken over its groups:" + indented(e.Unserved)
	}
	return text
}

// DrainCommand returns the command ipvs-ha drain.
func DrainCommand(o *session.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drain [NODE]",
		Short: "Move all VIPs away from a director, for maintenance",
		Long: `Move all VIPs away from a director, for maintenance. Without NODE, that is this host.

NODE stays drained until undrain, even if it restarts. A drained director is active, or owns
a group, only while no other director is eligible for that. It serves no anycast group.
The command waits until others serve all its groups.

A director that has just started learns the connections first, which takes a few seconds. The
command waits for that, so --timeout is 30 s unless you set it. After 3 s, it says why it waits.

The vote of NODE moves to a director without one, if there is any. The command warns if
stopping all drained directors would lose the majority of the votes.

The exit status is 4 if NODE is drained but still active, because no other director can
take over, or if no other director serves one of its groups.`,
		Example: `  ipvs-ha drain -m "new kernel"
  ipvs-ha drain lb2`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error { return drainDirector(o, cmd, args, true) },
	}
	o.ResultFlag(cmd.Flags())
	return o.WithReason(cmd)
}

// UndrainCommand returns the command ipvs-ha undrain.
func UndrainCommand(o *session.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "undrain [NODE]",
		Short:   "Make a drained director eligible again (does not trigger a failover)",
		Long:    "Make a drained director eligible again. Without NODE, that is this host.\nVIPs return to it only with failback.",
		Example: "  ipvs-ha undrain\n  ipvs-ha undrain lb2",
		Args:    session.NamedArgs,
		RunE:    func(cmd *cobra.Command, args []string) error { return drainDirector(o, cmd, args, false) },
	}
	o.ResultFlag(cmd.Flags())
	return o.WithReason(cmd)
}

func drainDirector(o *session.Options, cmd *cobra.Command, args []string, drained bool) error {
	waitForStandby(o, cmd)
	return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
		node, err := namedOrOwnNode(ctx, o, client, args)
		if err != nil {
			return fmt.Errorf("%s%w", session.CommandPath(cmd), err)
		}

		stopTelling := func() {}
		if drained {
			ctx, stopTelling = tellWhyDrainWaits(ctx, o, cmd, client, node)
		}
		configured, err := client.Configure(ctx, node, api.MemberSettings{Drained: &drained, By: session.Caller()})
		stopTelling()

		if configured.Warning != "" {
			fmt.Fprintln(cmd.ErrOrStderr(), "warning:", configured.Warning)
		}
		switch {
		case api.KindOf(err) == api.NotFound && isServer(node):
			return api.NewProblem(api.NotFound, fmt.Sprintf("%v; to %s a real server, run: ipvs-ha destination %[2]s %s%s", err, cmd.Name(), node, session.ClusterFlags(cmd)))
		case err != nil:
			return err
		case configured.StillActive != "" || configured.Unserved != "":
			return &StillActiveError{node, configured}
		case drained:
			return o.PrintResult(cmd, configured, node+" is drained and not active")
		}
		return o.PrintResult(cmd, configured, node+" is not drained any more")
	})
}

// namedOrOwnNode returns the only argument, or else the name of this host's agent.
func namedOrOwnNode(ctx context.Context, o *session.Options, client *apiclient.Client, args []string) (string, error) {
	if len(args) > 0 {
		return args[0], nil
	}
	if o.Target != "" { // any member may answer
		return "", session.Usagef("NODE is missing; it may be left out only with this host's agent, not with the cluster %s", o.Target)
	}
	status, err := client.Status(ctx)
	if err != nil {
		return "", err
	}
	for _, n := range status.Nodes {
		if n.Address != "" && n.Address == status.AnsweredBy {
			return n.Name, nil
		}
	}
	return "", session.Usagef("NODE is missing, and this host's agent is no member yet; see: ipvs-ha members")
}

// isServer reports whether text is the address of a real server, with or without a port.
func isServer(text string) bool {
	_, err := typed.Addr(text)
	_, portErr := typed.AddrPort(text)
	return err == nil || portErr == nil
}

// PreferCommand returns the command ipvs-ha prefer.
func PreferCommand(o *session.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "prefer NODE PREFERENCE",
		Short: "Set the failover priority of a director",
		Long: `Set the failover priority of a director: a PREFERENCE from 0 to 100. The default is 50.
When the active director fails, the eligible director with the highest preference takes
over. A preference moves the VIPs by itself only to a director with cluster.failback.`,
		Example: "  ipvs-ha prefer d2 70",
		Args:    session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			n, err := session.ParseNumber(args[1], 0, fsm.MaxPreference)
			if err != nil {
				return session.Usagef("prefer: %q: %w", args[1], err)
			}
			preference := int(n)
			return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				configured, err := client.Configure(ctx, strings.ToLower(args[0]), api.MemberSettings{Preference: &preference, By: session.Caller()})
				if err != nil {
					return err
				}
				return o.PrintResult(cmd, configured, fmt.Sprintf("%s has preference %d", args[0], preference))
			})
		},
	}
	o.ResultFlag(cmd.Flags())
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		var unknown *pflag.NotExistError
		if errors.As(err, &unknown) {
			if text := unknown.GetSpecifiedShortnames(); text != "" && strings.Trim(text, "0123456789") == "" { // "-1" is a number, not a flag
				_, err := session.ParseNumber("-"+text, 0, fsm.MaxPreference)
				return session.Usagef("prefer: \"-%s\": %w", text, err)
			}
		}
		return session.FlagError(cmd, err)
	})
	return o.WithReason(cmd)
}
