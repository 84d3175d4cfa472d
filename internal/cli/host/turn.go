//go:build linux

package host

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/director/declared"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/turn"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
)

// TurnCommand returns the command ipvs-ha turn.
func TurnCommand() *cobra.Command {
	var file string
	var absence time.Duration
	var force bool
	wait := 5 * time.Minute
	cmd := &cobra.Command{
		Use:   "turn [--wait TIME] [--max-absence TIME] [--force] -- COMMAND [ARGUMENT...]",
		Short: "Run a command that interrupts this node while all other nodes are healthy",
		Long: `Run a command that interrupts this node, such as a restart, while all other nodes are healthy.
If several nodes run this command at the same time, they take turns. The packages restart
the agent in this way after an upgrade. A fault that this node shares is no reason to wait.

A director is drained first, so that another one has the VIPs, and undrained afterwards.
If this process dies, as in a reboot, the agent undrains the director when it is healthy again.
With anycast groups, COMMAND runs only while all other directors serve them. For every
other group, another director must be eligible. If a program follows the VIPs, its owner waits
until the standbys are ready to start it, and COMMAND runs only when it has come up there.
VIPs that follow a primary stay with it: nobody has them while its agent is stopped.
The exit status is 1 if the others are not ready in time, and then COMMAND does not run.
The same holds if a restart would leave an owner without the primary check of another director,
or if the agent would not return, as with a read-only disk or a secret that the others lack.
The status is 0 if COMMAND succeeds and the host is shutting down, as with systemctl reboot.`,
		Example: `  ipvs-ha turn -- systemctl restart ipvs-ha
  ipvs-ha turn --wait 1h -- sh -c "apt upgrade -y && systemctl restart ipvs-ha"`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return errors.New("COMMAND is missing; for example: ipvs-ha turn -- systemctl restart ipvs-ha")
			}
			return nil
		},
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := configs.Load(file)
			if err != nil {
				return err
			}
			if absence < 0 {
				return fmt.Errorf("--max-absence %v: want a time such as 2m, or 0 to wait for any node", absence)
			}
			client := apiclient.NewClient("unix://" + cfg.API.Socket)
			t := &turn.Turn{
				Client: client, Node: cfg.Node, Address: netip.AddrPortFrom(cfg.Cluster.Address, uint16(cfg.Cluster.Port)).String(),
				By: session.Caller(), Timeout: session.MoveTimeout, MaxAbsence: absence, IsLocal: host.IsLocal, Checks: declared.Own(&cfg).Checks,
				Ask: func(ctx context.Context, at string) (tracked.Director, error) {
					return declared.Ask(ctx, cfg.Cluster, at)
				},
				Hold: func(ctx context.Context, held func()) error { return apiclient.HoldTurn(ctx, client, held) },
			}
			if !force {
				t.CheckRestart = func(ctx context.Context, status api.Status) error { return agent.CheckRestart(ctx, file, cfg, status) }
			}
			if err := t.Await(cmd.Context(), wait, cmd.ErrOrStderr()); err != nil {
				return fmt.Errorf("%w\nthe command did not run: %s", err, strings.Join(args, " "))
			}
			command := exec.CommandContext(cmd.Context(), args[0], args[1:]...)
			command.Stdin, command.Stdout, command.Stderr = cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr()
			// Run also fails if the shutdown that the command has begun interrupts this process.
			if err := command.Run(); command.ProcessState == nil || !command.ProcessState.Success() {
				return errors.Join(fmt.Errorf("%s: %w", args[0], err), t.End(cmd.Context()))
			}
			return t.Finish(cmd.Context(), shuttingDown, cmd.ErrOrStderr())
		},
	}
	cmd.Flags().StringVar(&file, "config", session.DefaultConfig, "configuration `file` of the agent")
	session.DurationFlag(cmd.Flags(), &wait, "wait", wait, "how long to wait until the other nodes are ready")
	session.DurationFlag(cmd.Flags(), &absence, "max-absence", 0, "give up at once when another node has been gone for this long; 0: never")
	cmd.Flags().BoolVar(&force, "force", false, "go ahead even if the agent would not return after a restart, for a command that repairs that")
	return cmd
}

// shuttingDown reports whether systemd is stopping this host.
func shuttingDown() bool {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	state, _ := exec.CommandContext(ctx, "systemctl", "is-system-running").Output() // fails for all states but running
	return string(state) == "stopping\n"
}
