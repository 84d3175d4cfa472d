//go:build linux

package main

import (
	"log/slog"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/agent"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

func checkerCommand() *cobra.Command {
	var file, level, format string
	cmd := &cobra.Command{
		Use:   "checker --config FILE",
		Short: "Run the commands in the configuration for this host's agent",
		Long: `Run commands for this host's agent, until SIGTERM or SIGINT. The agent asks for them
on a unix socket. The commands are those of checks.commands, track, hooks and vip.attach in the
agent's configuration. To apply a changed configuration, restart the checker. If the agent
stops at the same time, the checker first runs its last hooks.

Commands run as the checker's user. The systemd unit ipvs-ha-checker runs it as
an unprivileged user. Run it as root only if a command needs that.`,
		Example: "  ipvs-ha checker --config /etc/ipvs-ha/config.yaml",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if file == "" {
				return usagef("checker: --config FILE is required")
			}
			log, err := newLogger(cmd.ErrOrStderr(), level, format)
			if err != nil {
				return err
			}
			cfg, err := configs.Load(file)
			if err != nil {
				return err
			}
			if os.Geteuid() == 0 {
				log.Warn("all commands run as root, including health checks; start the checker as another user unless a command needs root")
			}
			commands := cfg.Commands()
			log.Info("started", "commands", slices.Sorted(maps.Keys(commands)), "socket", cfg.Checks.Socket)
			warnOf(log, cfg, fault.Hook)
			checker := command.NewChecker(commands, log)
			if cfg.Hooks.AtStop() {
				checker.Linger = 2 * time.Second
			}
			return checker.Run(cmd.Context(), cfg.Checks.Socket)
		},
	}
	cmd.Flags().StringVar(&file, "config", "", "configuration `file` of the agent")
	logFlags(cmd, &level, &format)
	return cmd
}

// warnOf logs what the configuration names and this host lacks. If codes are given, it leaves out the other kinds.
func warnOf(log *slog.Logger, cfg configs.Config, codes ...fault.Code) {
	for _, f := range agent.Warnings(cfg) {
		if len(codes) == 0 || slices.Contains(codes, fault.Code(f.Code)) {
			log.Warn(f.String())
		}
	}
}
