//go:build linux

package main

import (
	"errors"
	"log/slog"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/health/command"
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
			warnOfPrograms(log, cfg)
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

// warnOfPrograms reports the programs that cannot start, which for a hook would first show during a failover. That is
// no error: the program may be installed later, or the configuration be for another host.
func warnOfPrograms(log *slog.Logger, cfg configs.Config) {
	programs := map[string]bool{}
	for _, c := range cfg.Commands() {
		programs[c[0]] = true
	}
	for _, path := range slices.Sorted(maps.Keys(programs)) {
		switch info, err := os.Stat(path); {
		case errors.Is(err, os.ErrNotExist):
			log.Warn("a command's program is missing; correct the path, and write each argument as its own list item", "program", path)
		case err == nil && (info.IsDir() || info.Mode()&0o111 == 0):
			log.Warn("a command's program is not executable; correct the path, or run chmod +x", "program", path)
		}
	}
}
