//go:build linux

package host

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/supervise"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// WatchdogSec and RestartSec of the systemd unit.
const (
	watchdogInterval = 30 * time.Second
	restartPause     = 2 * time.Second
)

// superviseAgent runs the agent with the given flags as a child, and then releases what it has left. It uses the
// configuration with which the agent started, because the file may be half edited by then.
func superviseAgent(cmd *cobra.Command, cfg configs.Config, log *slog.Logger, flags ...string) error {
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("--supervise: %w", err)
	}
	child := exec.Command(program, append([]string{"agent"}, flags...)...)
	child.Stdout, child.Stderr = cmd.OutOrStdout(), cmd.ErrOrStderr()
	ctx, reload := cmd.Context(), notify.NewPing()
	defer handleSignals(log, reload.Send)()
	stayResponsive(slog.New(slog.DiscardHandler)) // the child logs the same
	outcome, err := supervise.Run(ctx, child, watchdogInterval, reload, log)
	if err != nil {
		return err
	}
	if outcome.Ran { // otherwise the VIPs on this host may be another agent's
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), api.DefaultTimeout)
		defer cancel()
		err = agent.Release(limited, cfg)
	}
	if outcome.Status == session.ExitOK {
		return err
	}
	if err != nil {
		log.Error("cannot clean up after the agent; run: ipvs-ha release", "error", err)
	}
	if outcome.Status == session.ExitRemoved { // restart policies cannot exempt an exit status
		log.Error("the agent must not start again with this data directory; stop the container")
		<-ctx.Done()
	}
	delayRestart(ctx)
	return agentEnded(outcome.Status)
}

// delayRestart waits before the container ends with a failure, because Podman restarts it without a pause.
func delayRestart(ctx context.Context) { notify.Sleep(ctx, restartPause) }

// agentEnded is the exit status of a supervised agent.
type agentEnded int

func (e agentEnded) Error() string { return fmt.Sprintf("the agent has ended with status %d", int(e)) }

// Is gives the supervisor the exit statuses that the agent documents.
func (e agentEnded) Is(target error) bool {
	return e == session.ExitRemoved && target == cluster.ErrRemoved || e == session.ExitDisk && target == cluster.ErrDiskStalled
}
