//go:build linux

package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/localagent"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// AgentCommand returns the command ipvs-ha agent.
func AgentCommand(version string) *cobra.Command {
	var file, level, format string
	var dev, check, testMail, supervised bool
	cmd := &cobra.Command{
		Use:   "agent [--config FILE | --dev]",
		Short: "Run this node's agent",
		Long: `Run this node's agent until SIGTERM or SIGINT. The IPVS table, connections and
sync daemons stay in the kernel when the agent stops. SIGHUP makes it apply a changed
configuration, as "ipvs-ha reload" does.

--dev runs a single director without a configuration file. It needs no secret, because it
listens on no port. If ip_vs is not available, or you lack permission to use it, the table
is kept in memory and no traffic is balanced.
The next --dev loads the same table again from a directory under /tmp. Several
agents can run with --dev; each prints the address of its socket. With --dev, SIGHUP stops
the agent.

--supervise is for containers, which lack the systemd unit. It runs the agent as a child
process, aborts it if it hangs for 30 s, does what "ipvs-ha release" does when it has ended,
and exits. Before it exits with status 5, it waits to be stopped, so that no restart follows.

Exit status:
  5  do not start this node again with its data directory: the node was removed from
     its cluster, or the directory is damaged or a copy
  6  the disk of the data directory stalls or fails; after a restart the agent waits
     until the disk works`,
		Example: `  ipvs-ha agent --config /etc/ipvs-ha/config.yaml
  ipvs-ha agent --check
  ipvs-ha agent --dev`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dev && file != "" {
				return session.Usagef("agent: takes either --config FILE or --dev")
			}
			if dev && supervised {
				return session.Usagef("agent: takes either --supervise or --dev")
			}
			log, err := session.NewLogger(cmd, cmd.ErrOrStderr(), level, format)
			if err != nil {
				return err
			}
			var cfg configs.Config
			if dev {
				var lock io.Closer
				if cfg, lock, err = devConfig(); err == nil {
					defer lock.Close()
				}
			} else {
				cfg, err = session.LoadConfig(cmd, file)
				file = cmp.Or(file, session.DefaultConfig)
			}
			if err != nil {
				if supervised {
					delayRestart(cmd.Context())
				}
				return err
			}
			if testMail {
				if err := agent.SendTestMail(cmd.Context(), cfg); err != nil {
					return err
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s has accepted a test mail for %s\n", cfg.Mail.Address(), strings.Join(cfg.Mail.To, ", "))
				if !check {
					return nil
				}
			}
			if check {
				warnOf(log, cfg)
				if err := agent.Check(cfg); err != nil {
					return err
				}
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s: ok\n", cmp.Or(file, "--dev"))
				return err
			}
			if supervised {
				return superviseAgent(cmd, cfg, log, "--config", file, "--log-level", level, "--log-format", format)
			}
			queue := newLogQueue()
			if log, err = session.NewLogger(cmd, queue, level, format); err != nil {
				return err
			}
			defer queue.start(cmd.ErrOrStderr(), func(dropped int64) {
				log.Warn("lines of this log were dropped, because its reader was too slow", "lines", dropped)
			})()
			if dev {
				fmt.Fprintf(cmd.OutOrStdout(), "export IPVS_HA_API=unix://%s\n", cfg.API.Socket)
			}
			var reload notify.Ping
			var hangUp func()
			if !dev { // closing its terminal should stop --dev
				reload = notify.NewPing()
				hangUp = reload.Send
			}
			defer handleSignals(log, hangUp)()
			// With transparent huge pages, the kernel takes back the memory that Go returns after a burst of connections.
			if err := unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0); err != nil {
				log.Debug("disable transparent huge pages", "error", err)
			}
			if !dev {
				stayResponsive(log)
			}
			err = agent.Run(cmd.Context(), cfg, agent.Options{Logger: log, Version: version, Dev: dev, File: file, Reload: reload})
			if errors.Is(err, context.Canceled) {
				return nil
			}
			return err
		},
	}
	session.ConfigFlag(cmd, &file)
	cmd.Flags().BoolVar(&dev, "dev", false, "run a single director without a configuration file")
	cmd.Flags().BoolVar(&check, "check", false, "check the configuration and exit")
	cmd.Flags().BoolVar(&testMail, "test-mail", false, "send a test mail with the configuration's settings and exit")
	cmd.Flags().BoolVar(&supervised, "supervise", false, "in a container: run the agent as a child process, and clean up when it ends")
	logFlags(cmd, &level, &format)
	return cmd
}

// logFlags adds the flags of NewLogger.
func logFlags(cmd *cobra.Command, level, format *string) {
	cmd.Flags().StringVar(level, "log-level", "info", "lowest `level` to log: debug, info, warn or error")
	cmd.Flags().StringVar(format, "log-format", "text", "log `format`: text or json")
}

// devConfig returns the configuration of --dev. Its socket and data are in a directory
// with a fixed name, so that clients find the socket, and the next --dev finds the record
// of the services that this one leaves in a real kernel. Each additional agent that runs at
// the same time uses the next free directory. Closing lock frees the directory.
func devConfig() (cfg configs.Config, lock io.Closer, err error) {
	for n := 1; ; n++ {
		dir := localagent.DevDirectory(n)
		lock, err = lockDirectory(dir)
		switch {
		case err == nil:
			return configs.Dev(dir), lock, nil
		case !errors.Is(err, syscall.EWOULDBLOCK) || n == localagent.MaxDev:
			return configs.Config{}, nil, fmt.Errorf("--dev directory: %w", err)
		}
	}
}

// lockDirectory creates dir if it is missing, and locks it. It refuses a directory that
// another user owns or can write to: in a shared directory such as /tmp, any user may have
// created dir. The error matches syscall.EWOULDBLOCK when another process holds the lock.
func lockDirectory(dir string) (lock io.Closer, err error) {
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return nil, err
	}
	if !localagent.Private(info) {
		return nil, fmt.Errorf("%s is not a directory that only you can write to; remove it", dir)
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("%s is in use: %w", dir, err)
	}
	return f, nil
}
