//go:build linux

package host

import (
	"context"
	"errors"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/setup"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// SetupCommand returns the command ipvs-ha setup.
func SetupCommand() *cobra.Command {
	var serviceOnly, moduleOnly, exitCode, yes, keep bool
	s := setup.Setup{Daemons: func(ctx context.Context) ([]ipvs.Daemon, error) {
		daemons, err := RunningDaemons(ctx)
		return session.Multicasting(daemons), err
	}}
	cmd := &cobra.Command{
		Use:   "setup",
		Short: "Write the configuration of this node, and the cluster's secret",
		Long: `Write the configuration of this node, and the cluster's secret.

For two hosts, run it on one of them with --peer and the address of the other. It asks
nothing, and prints the command line to run on the other host. --peer ADDRESS is short for
--yes --others ADDRESS --pair --changes-alone, with the interface that leads to ADDRESS. A
pair fails over without a third machine. With --changes-alone, either host accepts changes
while the other is cleanly stopped, as during a reboot.

Without --peer, the command asks at most six questions on the first node, and then prints
the line for the other nodes. Each flag answers a question. With --yes, or without a
terminal, a new node needs --others, and the other questions get their default answers.

--initial-vip gives a new cluster its first VIP, so that you need not run "ipvs-ha vip add".
It has no effect on a cluster that has already had VIPs or services, even with --force: use
"ipvs-ha vip add" and "ipvs-ha vip delete" there. --vip names the interface.

If a program on the directors takes the connections, name its systemd unit, as in
--program haproxy. Otherwise the VIP stays on a host where it has stopped. The flag adds
{unit: haproxy.service, at_once: true, on_crash: move} to track, so the VIPs move at once
when the program is stopped or crashes. --track adds any other entry, such as
process=haproxy for a host without systemd or dbus. The dialogue also asks for the program,
but its entry waits for systemd's restart after a crash.

Connections are synced over the cluster port. To take over from keepalived, the directors
must hear its multicast: add --sync-interface. If this host's kernel runs a sync daemon,
its interface is the default.

The secret is in the file "secret" next to the configuration. An existing secret is kept,
unless --secret or --secret-file gives another. With --secret-file, it is never printed.

You can run the command again. If nothing differs, it says "no change". Otherwise it shows
the difference, and replaces no file unless you add --force. That changes only the keys
whose flags you give, and saves the former file as FILE.saved-N. To remove a key, give its
flag as none or false. To drop all others, add --keep=false.

If systemd runs this host and has no unit for ipvs-ha, as after go install, the command
also installs the program and its units in /usr/local, and creates the user ipvs-ha.

On a director, it also gives ip_vs a larger hash table for the module's next load, unless
that would slow the agent down. Your own option conn_tab_bits wins.`,
		Example: `  ipvs-ha setup --peer 10.9.0.12
  ipvs-ha setup --peer 10.9.0.12 --program haproxy --initial-vip 10.9.0.100
  ipvs-ha setup
  ipvs-ha setup --interface eth0 --others lb2,lb3 --track process=haproxy
  ipvs-ha setup --join lb1,lb2,lb3 --cluster lb --secret-file ./secret --exit-code
  echo SECRET | ipvs-ha setup --join lb1,lb2,lb3 --cluster lb --secret-file -
  echo SECRET | ipvs-ha setup --join lb1,lb2,lb3 --cluster lb --witness --secret-file -`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s.In, s.Out, s.Warnings, s.CanAsk = cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr(), session.CanAsk(cmd) && !yes
			s.Afresh = !keep
			s.NoPair = cmd.Flags().Changed("pair") && !s.Pair
			s.NoChangesAlone = cmd.Flags().Changed("changes-alone") && !s.ChangesAlone
			s.NoWitness = cmd.Flags().Changed("witness") && !s.IsWitness

			write, err := s.WriteNode, checkSetupFlags(cmd, &s)
			switch {
			case moduleOnly:
				write, err = s.WriteModule, checkOnlyFlags(cmd, "module-only", "config", "exit-code")
			case serviceOnly:
				write, err = s.WriteService, checkOnlyFlags(cmd, "service-only", "force", "exit-code", "witness")
			}
			if err == nil && s.SecretFile != "" { // it may be a pipe
				s.Secret, err = session.UnlessInterrupted(cmd.Context(), func() (string, error) { return nodefiles.ReadSecret(s.SecretFile, s.In) })
			}
			if err != nil {
				return err
			}
			changed, err := write(cmd.Context())
			switch {
			case errors.As(err, new(setup.FlagError)):
				return session.Usagef("setup: %w", err)
			case err == nil && changed && exitCode:
				return session.ErrChanges
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&s.File, "config", nodefiles.DefaultConfig, "configuration `file` to write")
	flags.BoolVar(&s.Force, "force", false, "replace existing files that differ")
	flags.BoolVarP(&yes, "yes", "y", false, "ask nothing, and take the default answers")
	flags.BoolVar(&keep, "keep", true, "keep the keys of an existing configuration that no flag names")
	flags.BoolVar(&exitCode, "exit-code", false, "exit with status 7 if anything was changed")
	flags.BoolVar(&serviceOnly, "service-only", false, "without a package: install or update only the program, its units and its user")
	flags.BoolVar(&moduleOnly, "module-only", false, "write or delete only the options of the module ip_vs")
	flags.StringVar(&s.Name, "node", "", "`name` of this node (default the host name)")
	flags.StringVar(&s.Cluster, "cluster", "", "`name` of the cluster (default lb)")
	flags.StringVar(&s.Interface, "interface", "", "`interface` to the other nodes (default: the one towards --peer, or with an address in --join, or else that of the default route)")
	flags.StringVar(&s.VIP, "vip", "", "`interface` for virtual addresses, or none (default: the same interface)")
	flags.StringArrayVar(&s.Initial, "initial-vip", nil, "an `address` that a new cluster takes as a VIP, or none; may be repeated")
	flags.StringVar(&s.Sync, "sync-interface", "", "`interface` for connection sync by multicast, or none (default: that of a running sync daemon, else none)")
	flags.StringVar(&s.Peer, "peer", "", "on the first of two hosts: `address` or host name of the other; sets up a pair, and asks nothing")
	flags.StringVar(&s.Others, "others", "", "on the first node: `addresses` or host names of the other nodes, separated by commas, or none")
	flags.StringVar(&s.Witness, "witness-address", "", "on the first node of two directors: `address` or host name of the witness, or none (default none)")
	flags.StringVar(&s.Join, "join", "", "on the other nodes: `addresses` or host names of all nodes, separated by commas")
	flags.StringVar(&s.Secret, "secret", "", "the cluster's `secret`, which other users can see here; prefer --secret-file")
	flags.StringVar(&s.SecretFile, "secret-file", "", "read the cluster's secret from this `file`, or with - from standard input")
	flags.StringVar(&s.Checksum, "secret-checksum", "", "refuse a secret that does not have this `checksum`, which members add prints")
	flags.StringArrayVar(&s.Programs, "program", nil, "systemd `unit` that a director needs, such as haproxy, or none; the VIPs move at once when it stops or crashes; may be repeated")
	flags.StringArrayVar(&s.Track, "track", nil, "an `entry` of track, which a director needs: process=haproxy, or YAML such as '{process: haproxy, fall: 3}', or none; may be repeated")
	flags.BoolVar(&s.ChangesAlone, "changes-alone", false, "with --pair: accept changes while the other director is cleanly stopped")
	flags.BoolVar(&s.Pair, "pair", false, "the cluster is two directors that fail over without a witness")
	flags.BoolVar(&s.IsWitness, "witness", false, "this node only votes")
	session.MarkCommaList(flags, "others", "join")
	session.MarkYAMLList(flags, "track")
	return cmd
}

// checkOnlyFlags returns an error if a flag is given besides the one named only, and those that go with it.
func checkOnlyFlags(cmd *cobra.Command, only string, with ...string) (err error) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if f.Name != only && !slices.Contains(with, f.Name) {
			err = session.Usagef("setup: --%s has no effect with --%s", f.Name, only)
		}
	})
	return err
}

// checkSetupFlags returns an error if the flags contradict each other.
func checkSetupFlags(cmd *cobra.Command, s *setup.Setup) error {
	if err := checkPeerFlags(cmd, s); err != nil {
		return err
	}
	switch {
	case s.Join != "" && (s.Others != "" || s.Witness != ""):
		return session.Usagef("setup: --others and --witness-address are for the first node, --join is for the others")
	case s.Secret != "" && s.SecretFile != "":
		return session.Usagef("setup: --secret and --secret-file are mutually exclusive")
	case s.Join != "" && (s.Secret+s.SecretFile == "" || s.Cluster == ""):
		return session.Usagef("setup: --join needs --cluster and --secret-file; on another node, ipvs-ha members add prints the whole line")
	case s.Secret == "" && cmd.Flags().Changed("secret"), s.SecretFile == "" && cmd.Flags().Changed("secret-file"):
		return session.Usagef("setup: --secret or --secret-file is empty; leave it out to create a secret")
	case s.Join == "" && s.IsWitness:
		return session.Usagef("setup: --witness needs --join; set up a director first")
	case s.IsWitness && s.VIP != "":
		return session.Usagef("setup: --vip is for directors: a witness takes no virtual addresses")
	case s.ChangesAlone && !s.Pair && s.Peer == "":
		return session.Usagef("setup: --changes-alone needs --pair; a larger cluster accepts changes while one node is down anyway")
	case s.Pair && (s.IsWitness || s.Witness != "" && s.Witness != "none"):
		return session.Usagef("setup: a pair has no witness: leave out --pair, or the witness; to add one to a running pair, see docs/pairs.md#from-a-pair-to-three-nodes")
	case s.SecretFile == "-" && session.IsTerminal(cmd.InOrStdin()):
		return session.Usagef("setup: --secret-file - reads the secret from a pipe, but standard input is a terminal")
	}
	return nil
}

// checkPeerFlags returns an error if --peer is empty, or another flag contradicts it.
func checkPeerFlags(cmd *cobra.Command, s *setup.Setup) error {
	given := cmd.Flags().Changed
	switch {
	case !given("peer"):
		return nil
	case s.Peer == "":
		return session.Usagef("setup: --peer is empty; give the address or name of the other host")
	case given("others"):
		return session.Usagef("setup: --peer and --others both name the other nodes; use --peer for two hosts, or --others for more")
	case given("join"):
		return session.Usagef("setup: --peer is for the first host, --join is for the second; there, run the printed line as it is")
	case s.IsWitness, s.Witness != "" && s.Witness != "none":
		return session.Usagef("setup: --peer sets up a pair, which has no witness; for two directors and a witness, use --others with --witness-address")
	}
	for _, name := range []string{"yes", "pair", "changes-alone"} {
		if given(name) && cmd.Flag(name).Value.String() == "false" {
			return session.Usagef("setup: --peer includes --%s; to do without that, use --others in place of --peer", name)
		}
	}
	return nil
}

// RunningDaemons returns the sync daemons of this host's kernel. Tests replace it.
var RunningDaemons = func(ctx context.Context) ([]ipvs.Daemon, error) {
	if _, err := os.Stat("/proc/net/ip_vs"); errors.Is(err, os.ErrNotExist) { // Dial would load the module
		return nil, nil
	}
	k, err := kernel.Dial()
	if err != nil {
		return nil, err
	}
	defer k.Close()
	return k.Daemons(ctx)
}
