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
		Use:   "checker [--config FILE]",
		Short: "Run the commands in the configuration for this host's agent",
		Long: `Run commands for this host's agent, until SIGTERM or SIGINT. The agent asks for them
on a unix socket. The commands are those of checks.commands, track, hooks and vip.attach in the
agent's configuration. The checker reads the file again when the agent starts or reloads. If the agent
stops at the same time, the checker first runs its last hooks.

Commands run as the checker's user. The systemd unit ipvs-ha-checker runs it as
an unprivileged user. Run it as root only if a command needs that.`,
		Example: "  ipvs-ha checker --config /etc/ipvs-ha/config.yaml",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			log, err := newLogger(cmd.ErrOrStderr(), level, format)
			if err != nil {
				return err
			}
			cfg, err := loadConfig(cmd, file)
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
			checker.Linger = lingerFor(cfg)
			checker.Load = func() (command.Definition, error) {
				next, err := loadConfig(cmd, file)
				if err != nil {
					return command.Definition{}, err
				}
				if !maps.EqualFunc(commands, next.Commands(), slices.Equal) {
					commands = next.Commands()
					warnOf(log, next, fault.Hook)
				}
				return command.Definition{Commands: commands, Linger: lingerFor(next)}, nil
			}
			// By itself it could drop a command that the agent still uses.
			defer handleSignals(log, func() { log.Info("SIGHUP ignored; the checker follows the agent: ipvs-ha reload") })()
			return checker.Run(cmd.Context(), cfg.Checks.Socket)
		},
	}
	configFlag(cmd, &file)
	logFlags(cmd, &level, &format)
	return cmd
}

// lingerFor returns how long a stopping checker waits for the agent to begin its own stop.
func lingerFor(cfg configs.Config) time.Duration {
	if cfg.Hooks.AtStop() {
		return 2 * time.Second
	}
	return 0
}

// warnOf logs what the configuration names and this host lacks. If codes are given, it leaves out the other kinds.
func warnOf(log *slog.Logger, cfg configs.Config, codes ...fault.Code) {
	for _, f := range agent.Warnings(cfg) {
		if len(codes) == 0 || slices.Contains(codes, fault.Code(f.Code)) {
			log.Warn(f.String())
		}
	}
}
