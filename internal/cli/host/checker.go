//go:build linux

package host

import (
	"cmp"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
)

// CheckerCommand returns the command ipvs-ha checker.
func CheckerCommand() *cobra.Command {
	var file, level, format string
	cmd := &cobra.Command{
		Use:   "checker [--config FILE]",
		Short: "Run the commands in the configuration for this host's agent",
		Long: `Run commands for this host's agent, until SIGTERM or SIGINT. The agent asks for them
on a unix socket. The commands are those of checks.commands, track, hooks and vip.attach in the
agent's configuration. The checker reads the file again when the agent starts or reloads. It keeps the
commands in effect across its own restart, so changes in the file still wait for ipvs-ha reload. If the
agent stops at the same time, the checker first runs its last hooks.

Commands run as the checker's user. The systemd unit ipvs-ha-checker runs it as
an unprivileged user. If a command needs root, see ipvs-ha checker privileges.`,
		Example: "  ipvs-ha checker --config /etc/ipvs-ha/config.yaml",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			log, err := session.NewLogger(cmd, cmd.ErrOrStderr(), level, format)
			if err != nil {
				return err
			}
			cfg, unread := session.LoadConfig(cmd, file)
			memory, err := openMemory(cmp.Or(file, session.DefaultConfig), cfg, unread, log)
			if err != nil {
				return err
			}
			if unread != nil {
				log.Error("the configuration has a mistake; running only the commands that were in effect", "error", withheld.Mistake(unread))
				cfg = configs.Config{}
			}
			if os.Geteuid() == 0 {
				log.Warn("all commands run as root, including health checks; start the checker as another user unless a command needs root")
			}
			commands := cfg.Commands()
			log.Info("started", "commands", withheld.Programs(commands), "socket", memory.Socket)
			if unread == nil {
				warnOf(log, cfg, fault.Hook)
			}
			checker := command.NewChecker(commands, log)
			checker.Linger, checker.Memory = lingerFor(cfg), memory
			checker.Load = func() (command.Definition, error) {
				next, err := session.LoadConfig(cmd, file)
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
			return checker.Run(cmd.Context(), memory.Socket)
		},
	}
	cmd.AddCommand(privilegesCommand())
	session.ConfigFlag(cmd, &file)
	logFlags(cmd, &level, &format)
	return cmd
}

// socketKey finds the sockets in a configuration that cannot be parsed.
var socketKey = lazy.MustCompile(`socket["']?:\s*["']?(/[^\s"',}]+)`)

// openMemory returns the checker's memory for a configuration file. If the file has a mistake, unread, that is the error,
// unless an earlier checker has left its commands.
func openMemory(file string, cfg configs.Config, unread error, log *slog.Logger) (command.Memory, error) {
	if absolute, err := filepath.Abs(file); err == nil {
		file = absolute
	}
	if unread == nil {
		path := memoryPath(cfg.Checks.Socket)
		m, err := command.ReadMemory(path, file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			log.Warn("the commands of the previous checker are unknown", "error", err)
		}
		return command.Memory{Path: path, Config: file, Socket: cfg.Checks.Socket, Former: m.Former}, nil
	}
	var sockets []string
	if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
		data, _ := os.ReadFile(file) // then only the default is left
		text, _ := textfile.Decode(data)
		for _, match := range socketKey().FindAllSubmatch(text, -1) {
			sockets = append(sockets, string(match[1]))
		}
	}
	for _, socket := range append(sockets, configs.Default().Checks.Socket) {
		if m, err := command.ReadMemory(memoryPath(socket), file); err == nil {
			return m, nil
		}
	}
	return command.Memory{}, unread
}

// memoryPath returns the file of the checker's memory. systemd deletes the directory of the socket at each stop, and
// would hide it from the agent if it were preserved, so the unit has a second directory.
func memoryPath(socket string) string {
	if dir, _, _ := strings.Cut(os.Getenv("CACHE_DIRECTORY"), ":"); dir != "" {
		return filepath.Join(dir, "commands.json")
	}
	return socket + ".commands"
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
