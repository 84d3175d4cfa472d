//go:build linux

package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/cmd/ipvs-ha/internal/hostnet"
	"github.com/ipvs-ha/ipvs-ha/cmd/ipvs-ha/internal/nodefiles"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/secret"
)

// pairOrWitness explains the two ways in which two directors survive the loss of either.
const pairOrWitness = `Two directors fail over as a pair, or with a witness. A pair needs no third machine, but if
the two lose all contact, both may serve. A witness prevents that: it is a third node that
only votes, runs on any machine that both directors can reach, and needs no ip_vs.
`

// setup holds the answers to the questions of "ipvs-ha setup", and its other flags.
type setup struct {
	file    string
	force   bool
	name    string
	cluster string
	iface   string // to the other nodes
	vip     string // for virtual addresses, or none
	sync    string // for multicast sync, or none
	others  string // on the first node: the other nodes, or none
	witness string // on the first node: the witness, or none
	track   []string
	pair    bool

	join       string // on the other nodes: all nodes
	secret     string
	secretFile string
	checksum   string // of secret
	isWitness  bool

	serviceOnly bool
	exitCode    bool

	former netip.Addr // cluster.address in the existing file
	doubts []string   // about host names
}

func setupCommand() *cobra.Command {
	var s setup
	cmd := &cobra.Command{
		Use:   "setup",
		Short: "Write the configuration of this node, and the cluster's secret",
		Long: `Write the configuration of this node, and the cluster's secret.

On the first node, the command asks at most five questions. It then prints the command
line for the other nodes, which asks nothing. Each flag answers a question. Without a
terminal, --others is required, and the other questions get their default answers.

Two machines fail over without a third one if they are a pair. The dialogue offers that;
without a terminal, add --pair.

Connections are synced over the cluster port. To take over from keepalived, the directors
must hear its multicast: add --sync-interface. If this host's kernel runs a sync daemon,
its interface is the default.

The secret is in the file "secret" next to the configuration. An existing secret is kept,
unless --secret or --secret-file gives another. With --secret-file, it is never printed.

You can run the command again. If nothing differs, it says "no change". Otherwise it shows
the difference, and replaces no file unless you add --force.

If systemd runs this host and has no unit for ipvs-ha, as after go install, the command
also installs the program and its units in /usr/local, and creates the user ipvs-ha.`,
		Example: `  ipvs-ha setup
  ipvs-ha setup --interface eth0 --others 10.9.0.12 --pair
  ipvs-ha setup --interface eth0 --others lb2,lb3 --track process=haproxy
  ipvs-ha setup --join lb1,lb2,lb3 --cluster lb --secret-file ./secret --exit-code
  ipvs-ha setup --join 10.9.0.11,10.9.0.12,10.9.0.13 --cluster lb --secret SECRET
  ipvs-ha setup --join 10.9.0.11,10.9.0.12,10.9.0.13 --cluster lb --secret SECRET --witness`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return s.run(cmd) },
	}
	flags := cmd.Flags()
	flags.StringVar(&s.file, "config", nodefiles.DefaultConfig, "configuration `file` to write")
	flags.BoolVar(&s.force, "force", false, "replace existing files that differ")
	flags.BoolVar(&s.exitCode, "exit-code", false, "exit with status 7 if anything was changed")
	flags.BoolVar(&s.serviceOnly, "service-only", false, "without a package: install or update only the program, its units and its user")
	flags.StringVar(&s.name, "node", "", "`name` of this node (default the host name)")
	flags.StringVar(&s.cluster, "cluster", "", "`name` of the cluster (default lb)")
	flags.StringVar(&s.iface, "interface", "", "`interface` to the other nodes (default: that of the default route, or of an address in --join)")
	flags.StringVar(&s.vip, "vip", "", "`interface` for virtual addresses, or none (default: the same interface)")
	flags.StringVar(&s.sync, "sync-interface", "", "`interface` for connection sync by multicast, or none (default: that of a running sync daemon, else none)")
	flags.StringVar(&s.others, "others", "", "on the first node: `addresses` or host names of the other nodes, separated by commas, or none")
	flags.StringVar(&s.witness, "witness-address", "", "on the first node of two directors: `address` or host name of the witness, or none (default none)")
	flags.StringVar(&s.join, "join", "", "on the other nodes: `addresses` or host names of all nodes, separated by commas")
	flags.StringVar(&s.secret, "secret", "", "the cluster's `secret`")
	flags.StringVar(&s.secretFile, "secret-file", "", "read the cluster's secret from this `file`, or with - from standard input")
	flags.StringVar(&s.checksum, "secret-checksum", "", "refuse a secret that does not have this `checksum`, which members add prints")
	flags.StringArrayVar(&s.track, "track", nil, "an `entry` of track, which a director needs: process=haproxy, or YAML such as '{process: haproxy, fall: 3}'; may be repeated")
	flags.BoolVar(&s.pair, "pair", false, "the cluster is two directors that fail over without a witness")
	flags.BoolVar(&s.isWitness, "witness", false, "this node only votes")
	return cmd
}

func (s *setup) run(cmd *cobra.Command) error {
	run := s.writeNode
	if s.serviceOnly {
		run = s.writeService
	}
	changed, err := run(cmd)
	if err == nil && changed && s.exitCode {
		return errChanges
	}
	return err
}

func (s *setup) writeService(cmd *cobra.Command) (changed bool, err error) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if !slices.Contains([]string{"service-only", "force", "exit-code", "witness"}, f.Name) {
			err = usagef("setup: --%s has no effect with --service-only", f.Name)
		}
	})
	switch unit := nodefiles.OtherUnit(); {
	case err != nil:
		return false, err
	case !nodefiles.HasSystemd():
		return false, errors.New("systemd does not run this host; let its service manager run: ipvs-ha agent --config " + s.file)
	case unit != "":
		return false, fmt.Errorf("%s exists; upgrade its package, or remove it", unit)
	case os.Geteuid() != 0:
		return false, errors.New("only root can install the service")
	}
	// An existing secret may not belong to the new user yet.
	files, err := nodefiles.ExistingSecret(s.file)
	if err != nil {
		return false, err
	}
	return s.write(cmd, files)
}

// checkFlags returns an error if the flags contradict each other.
func (s *setup) checkFlags(cmd *cobra.Command) error {
	switch {
	case s.join != "" && (s.others != "" || s.witness != ""):
		return usagef("setup: --others and --witness-address are for the first node, --join is for the others")
	case s.secret != "" && s.secretFile != "":
		return usagef("setup: --secret and --secret-file are mutually exclusive")
	case s.join != "" && (s.secret+s.secretFile == "" || s.cluster == ""):
		return usagef("setup: --join needs --cluster and --secret or --secret-file; on another node, ipvs-ha members add prints the whole line")
	case s.secret == "" && cmd.Flags().Changed("secret"), s.secretFile == "" && cmd.Flags().Changed("secret-file"):
		return usagef("setup: --secret or --secret-file is empty; leave it out to create a secret")
	case s.join == "" && s.isWitness:
		return usagef("setup: --witness needs --join; set up a director first")
	case s.isWitness && s.vip != "":
		return usagef("setup: --vip is for directors: a witness takes no virtual addresses")
	case s.pair && (s.isWitness || s.witness != "" && s.witness != "none"):
		return usagef("setup: a pair has no witness: leave out --pair, or the witness; to add one to a running pair, see docs/pairs.md#from-a-pair-to-three-nodes")
	}
	return nil
}

func (s *setup) writeNode(cmd *cobra.Command) (changed bool, err error) {
	// What can fail comes before the dialogue, so that no answers are lost.
	if err := s.checkFlags(cmd); err != nil {
		return false, err
	}
	name, err := hostName(s.name)
	if err != nil {
		return false, err
	}
	if err := nodefiles.CheckNames(name, "lb"); err != nil {
		return false, fmt.Errorf("%w; name this node with --node", err)
	}
	text, err := s.readSecret(cmd)
	if err != nil {
		return false, err
	}
	if old, err := configs.Load(s.file); err == nil {
		s.former = old.Cluster.Address
	}
	node, err := s.node(cmd)
	if err != nil {
		return false, err
	}
	node.Name = name
	if node.Sync, err = s.syncInterface(cmd); err != nil {
		return false, err
	}
	if s.isWitness && len(s.track) > 0 { // the directors' line, with --witness added
		fmt.Fprintln(cmd.OutOrStdout(), "--track is left out: a witness tracks nothing")
	} else if err := node.SetTrack(s.track); err != nil {
		return false, usagef("setup: --track: %w", err)
	}
	files, err := node.Files(s.file, text)
	if err != nil {
		return false, err
	}
	for _, doubt := range s.doubts {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s; the agent will keep trying\n", doubt)
	}
	if changed, err = s.write(cmd, files); changed {
		s.printNext(cmd.OutOrStdout(), node, text)
	}
	return changed, err
}

// readSecret returns the content of the secret file: the given secret, the existing one, or a new one.
func (s *setup) readSecret(cmd *cobra.Command) (text string, err error) {
	switch {
	case s.secret != "":
		if text, err = nodefiles.ParseSecret(s.secret); err != nil {
			err = fmt.Errorf("the cluster's secret: %w", err)
		}
	case s.secretFile == "-" && isTerminal(cmd.InOrStdin()):
		return "", usagef("setup: --secret-file - reads the secret from a pipe, but standard input is a terminal")
	case s.secretFile != "":
		text, err = nodefiles.ReadSecret(s.secretFile, cmd.InOrStdin())
	default:
		if text, err = nodefiles.ReadSecret(nodefiles.SecretFile(s.file), nil); errors.Is(err, os.ErrNotExist) {
			text, err = secret.New(), nil
		}
	}
	if inUse, _, _ := strings.Cut(text, "\n"); err == nil && s.checksum != "" && s.checksum != secret.Checksum(inUse) {
		return "", errors.New("the cluster's secret is incomplete or mistyped: it does not fit --secret-checksum; copy the whole line again")
	}
	return text, err
}

// node asks for what the flags leave open, and returns the configuration.
func (s *setup) node(cmd *cobra.Command) (nodefiles.Node, error) {
	hosts, err := hostnet.List()
	if err != nil {
		return nodefiles.Node{}, err
	}
	if s.join != "" {
		return s.next(cmd, hosts)
	}
	q := questions{ctx: cmd.Context(), out: cmd.OutOrStdout()}
	if canAsk(cmd) {
		if err := nodefiles.CheckWritable(s.file); err != nil {
			return nodefiles.Node{}, err
		}
		if _, err := os.Stat(s.file); err == nil && !s.force {
			fmt.Fprintf(q.out, "%s exists. Without --force, your answers are only compared with it.\n", s.file)
		}
		q.in = bufio.NewReader(cmd.InOrStdin())
	} else if s.others == "" {
		return nodefiles.Node{}, usagef("setup: without a terminal, --others is required: the addresses of the other nodes, or none")
	}
	return s.first(&q, hosts)
}

// maxExpect is the highest cluster.expect.
const maxExpect = 7

// expected returns cluster.expect for the node at index in a list of that many nodes; -1: it is not in the list. Of a
// long list only the first nodes create the cluster: if all could, they might create two.
func expected(nodes, index int) int {
	switch {
	case index < 0:
		return 0
	case nodes <= maxExpect:
		return nodes
	case index < cluster.WantedVoters:
		return cluster.WantedVoters
	}
	return 0
}

var errPairWithoutVIP = errors.New("a pair needs an interface for virtual addresses: name one, or use a witness instead")

// checkPair returns an error if n cannot be half of a pair. A node that replaces one of the two need not
// be in the list.
func checkPair(n nodefiles.Node) error {
	switch {
	case len(n.Join) > 2:
		return fmt.Errorf("a pair is two nodes, but there are %d: leave out --pair, which three nodes do not need", len(n.Join))
	case len(n.Join) == 1 && (n.Expect == 1 || n.Join[0] == n.Address.String()):
		return errors.New("a pair needs the address of the other node")
	case n.VIP == "":
		return errPairWithoutVIP
	}
	return nil
}

// next returns the configuration of a node that is given the list of all nodes. A node that is not in the list only
// joins an existing cluster.
func (s *setup) next(cmd *cobra.Command, hosts hostnet.Interfaces) (nodefiles.Node, error) {
	join, err := hostnet.ParsePeers(cmd.Context(), s.join)
	if err == nil {
		err = hosts.CheckDifferent(join)
	}
	if err != nil {
		return nodefiles.Node{}, usagef("setup: --join: %w", err)
	}
	index, own, err := hosts.Find(join, s.iface, s.former)
	n := nodefiles.Node{Cluster: s.cluster, Address: own.Address, Join: join.Hosts(), Expect: expected(len(join), index), IsWitness: s.isWitness, Pair: s.pair}
	if err == nil && !n.IsWitness {
		n.VIP, err = hostnet.ForVIPs(cmp.Or(s.vip, own.Name))
	}
	if err == nil && n.Pair {
		err = checkPair(n)
	}
	if err != nil {
		return nodefiles.Node{}, usagef("setup: %w", err)
	}
	s.doubts = join.Doubts(own.Address)
	return n, nil
}

// hostName returns name, or the host's name if name is empty.
func hostName(name string) (string, error) {
	host, err := os.Hostname()
	if name == "" && err != nil {
		return "", fmt.Errorf("read the host's name: %w", err)
	}
	return cmp.Or(name, strings.ToLower(host)), nil
}
