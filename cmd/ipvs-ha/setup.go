//go:build linux

package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/cmd/ipvs-ha/internal/hostnet"
	"github.com/ipvs-ha/ipvs-ha/cmd/ipvs-ha/internal/nodefiles"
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

	join      string // on the other nodes: all nodes
	secret    string
	isWitness bool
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

The secret is in the file "secret" next to the configuration. The command replaces no
files unless you add --force. An existing secret is kept, unless --secret gives another.`,
		Example: `  ipvs-ha setup
  ipvs-ha setup --interface eth0 --others 10.9.0.12 --pair
  ipvs-ha setup --interface eth0 --others 10.9.0.12,10.9.0.13 --track process=haproxy
  ipvs-ha setup --join 10.9.0.11,10.9.0.12,10.9.0.13 --cluster lb --secret SECRET
  ipvs-ha setup --join 10.9.0.11,10.9.0.12,10.9.0.13 --cluster lb --secret SECRET --witness`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return s.run(cmd) },
	}
	flags := cmd.Flags()
	flags.StringVar(&s.file, "config", "/etc/ipvs-ha/config.yaml", "configuration `file` to write")
	flags.BoolVar(&s.force, "force", false, "replace existing files")
	flags.StringVar(&s.name, "node", "", "`name` of this node (default the host name)")
	flags.StringVar(&s.cluster, "cluster", "", "`name` of the cluster (default lb)")
	flags.StringVar(&s.iface, "interface", "", "`interface` to the other nodes (default: that of the default route, or of an address in --join)")
	flags.StringVar(&s.vip, "vip", "", "`interface` for virtual addresses, or none (default: the same interface)")
	flags.StringVar(&s.sync, "sync-interface", "", "`interface` for connection sync by multicast, or none (default: that of a running sync daemon, else none)")
	flags.StringVar(&s.others, "others", "", "on the first node: `addresses` of the other nodes, separated by commas, or none")
	flags.StringVar(&s.witness, "witness-address", "", "on the first node of two directors: `address` of the witness, or none (default none)")
	flags.StringVar(&s.join, "join", "", "on the other nodes: `addresses` of all nodes, separated by commas")
	flags.StringVar(&s.secret, "secret", "", "the cluster's `secret`")
	flags.StringArrayVar(&s.track, "track", nil, "an `entry` of track, which a director needs: process=haproxy, or YAML such as '{process: haproxy, fall: 3}'; may be repeated")
	flags.BoolVar(&s.pair, "pair", false, "the cluster is two directors that fail over without a witness")
	flags.BoolVar(&s.isWitness, "witness", false, "this node only votes")
	return cmd
}

func (s *setup) run(cmd *cobra.Command) error {
	switch {
	case s.join != "" && (s.others != "" || s.witness != ""):
		return usagef("setup: --others and --witness-address are for the first node, --join is for the others")
	case s.join != "" && (s.secret == "" || s.cluster == ""):
		return usagef("setup: --join needs --cluster and --secret; the first node has printed the whole line")
	case s.join == "" && s.isWitness:
		return usagef("setup: --witness needs --join; set up a director first")
	case s.isWitness && s.vip != "":
		return usagef("setup: --vip is for directors: a witness takes no virtual addresses")
	case s.pair && (s.isWitness || s.witness != "" && s.witness != "none"):
		return usagef("setup: a pair has no witness: leave out --pair, or the witness; to add one to a running pair, see docs/pairs.md#from-a-pair-to-three-nodes")
	}
	if !s.force {
		if err := nodefiles.Check(s.file, s.secret); err != nil {
			return err
		}
	}
	node, err := s.node(cmd)
	if err == nil && node.Pair {
		err = checkPair(node)
	}
	if err == nil {
		node.Name, err = hostName(s.name)
	}
	if err != nil {
		return err
	}
	if node.Sync, err = s.syncInterface(cmd); err != nil {
		return err
	}
	if s.isWitness && len(s.track) > 0 { // the directors' line, with --witness added
		fmt.Fprintln(cmd.OutOrStdout(), "--track is left out: a witness tracks nothing")
	} else if err := node.SetTrack(s.track); err != nil {
		return usagef("setup: --track: %w", err)
	}
	text, err := nodefiles.ReadSecret(s.file, s.secret)
	if err != nil {
		return err
	}
	if err := node.Write(s.file, text); err != nil {
		return err
	}
	s.printNext(cmd.OutOrStdout(), node, text)
	return nil
}

// node asks for what the flags leave open, and returns the configuration.
func (s *setup) node(cmd *cobra.Command) (nodefiles.Node, error) {
	hosts, err := hostnet.List()
	if err != nil {
		return nodefiles.Node{}, err
	}
	if s.join != "" {
		return s.next(hosts)
	}
	q := questions{ctx: cmd.Context(), out: cmd.OutOrStdout()}
	if canAsk(cmd) {
		q.in = bufio.NewReader(cmd.InOrStdin())
	} else if s.others == "" {
		return nodefiles.Node{}, usagef("setup: without a terminal, --others is required: the addresses of the other nodes, or none")
	}
	return s.first(&q, hosts)
}

// first returns the configuration of the first node.
func (s *setup) first(q *questions, hosts hostnet.Interfaces) (nodefiles.Node, error) {
	n := nodefiles.Node{Cluster: q.ask(s.cluster, "Name of the cluster", "lb")}
	own, err := hosts.Named(q.ask(s.iface, "Network interface to the other nodes", hosts.Standard()))
	if err != nil {
		return nodefiles.Node{}, usagef("setup: %w", err)
	}
	n.Address, s.iface = own.Address, own.Name
	if n.VIP, err = hostnet.ForVIPs(q.ask(s.vip, "Interface for the virtual addresses, or none", own.Name)); err != nil {
		return nodefiles.Node{}, usagef("setup: %w", err)
	}
	others, err := parseAddresses(q.ask(s.others, "This node is "+own.Address.String()+". Addresses of the other nodes, or none", "none"))
	if err != nil {
		return nodefiles.Node{}, usagef("setup: the other nodes: %w", err)
	}
	if n.Pair = s.pair; !n.Pair && (s.witness != "" || len(others) == 1) {
		if err := s.third(q, &n); err != nil {
			return nodefiles.Node{}, err
		}
	}
	n.Join = slices.Concat([]netip.Addr{own.Address}, others, n.Witness)
	n.Expect = expected(n.Join, own.Address)
	if err := q.ctx.Err(); err != nil {
		return nodefiles.Node{}, errDeclined
	}
	return n, checkDifferent(n.Join)
}

// maxExpect is the highest cluster.expect.
const maxExpect = 7

// expected returns cluster.expect for the node at own, which is in join. Of a long list only the first nodes create
// the cluster: if all could, they might create two.
func expected(join []netip.Addr, own netip.Addr) int {
	switch {
	case len(join) <= maxExpect:
		return len(join)
	case slices.Index(join, own) < cluster.WantedVoters:
		return cluster.WantedVoters
	}
	return 0
}

// third gives n a witness, makes it half of a pair, or neither. Only a person gets a pair by default: a
// script does not consent to its weaker guarantee.
func (s *setup) third(q *questions, n *nodefiles.Node) error {
	asks := q.in != nil && s.witness == ""
	question, standard, want := "Address of the witness, or none", "none", "one address or none"
	if asks && n.VIP != "" {
		fmt.Fprintf(q.out, "\n%s", pairOrWitness)
		question, standard, want = "Address of a witness, or pair", "pair", "one address or pair"
	}
	answer := q.ask(s.witness, question, standard)
	if n.Pair = asks && answer == "pair"; n.Pair {
		return nil
	}
	var err error
	if n.Witness, err = parseAddresses(answer); err != nil || len(n.Witness) > 1 {
		return usagef("setup: the witness: want %s: %w", want, cmp.Or(err, errors.New("there are several")))
	}
	return nil
}

// checkPair returns an error if n cannot be half of a pair. A node that replaces one of the two need not
// be in the list.
func checkPair(n nodefiles.Node) error {
	switch {
	case len(n.Join) > 2:
		return usagef("setup: a pair is two nodes, but there are %d: leave out --pair, which three nodes do not need", len(n.Join))
	case len(n.Join) == 1 && n.Join[0] == n.Address:
		return usagef("setup: a pair needs the address of the other node")
	case n.VIP == "":
		return usagef("setup: a pair needs an interface for virtual addresses: name one, or use a witness instead")
	}
	return nil
}

// next returns the configuration of a node other than the first, from the command line that the first
// node has printed. A node whose address is not in --join only joins an existing cluster.
func (s *setup) next(hosts hostnet.Interfaces) (nodefiles.Node, error) {
	join, err := parseAddresses(s.join)
	if err == nil {
		err = checkDifferent(join)
	}
	if err != nil {
		return nodefiles.Node{}, usagef("setup: --join: %w", err)
	}
	n := nodefiles.Node{Cluster: s.cluster, Join: join, IsWitness: s.isWitness, Pair: s.pair}
	own, listed := hosts.With(join)
	if listed {
		n.Expect = expected(join, own.Address)
	}
	if s.iface != "" || !listed {
		named, err := hosts.Named(cmp.Or(s.iface, hosts.Standard()))
		if err != nil {
			return nodefiles.Node{}, usagef("setup: %w", err)
		}
		if !listed {
			own = named
		} else if own.Name != named.Name {
			return nodefiles.Node{}, usagef("setup: --interface %s: %s, an address in --join, is on %s", named.Name, own.Address, own.Name)
		}
	}
	n.Address = own.Address
	if n.IsWitness {
		return n, nil
	}
	if n.VIP, err = hostnet.ForVIPs(cmp.Or(s.vip, own.Name)); err != nil {
		return nodefiles.Node{}, usagef("setup: %w", err)
	}
	return n, nil
}

// printNext prints what to do after the files are written.
func (s *setup) printNext(out io.Writer, n nodefiles.Node, text string) {
	fmt.Fprintf(out, "wrote %s and %s\n", s.file, nodefiles.SecretFile(s.file))
	for _, entry := range n.Track {
		fmt.Fprintf(out, "this director tracks %s\n", entry)
	}
	if s.join == "" && len(n.Join) > 1 {
		interfaces := ""
		if sync := cmp.Or(n.Sync, s.sync); sync != "" {
			interfaces = " --sync-interface " + sync
		}
		if n.VIP != s.iface {
			interfaces += " --vip " + cmp.Or(n.VIP, "none")
		}
		line := fmt.Sprintf("ipvs-ha setup --join %s --cluster %s --secret %s", n.JoinList(), n.Cluster, strings.Fields(text)[0])
		where := "every other node"
		if n.Pair { // before the secret, so that a line that is cut short does not lose it
			where, line = n.Join[1].String(), strings.Replace(line, " --join", " --pair --join", 1)
		}
		fmt.Fprintf(out, "\nOn %s, run this line as root. It contains the cluster's secret:\n  %s%s%s\n", where, line, n.TrackFlags(), interfaces)
		if len(n.Witness) > 0 {
			fmt.Fprintf(out, "On the witness, %s, run:\n  %s --witness\n", n.Witness[0], line)
		}
	}
	if s.join == "" && len(n.Join) == 2 && !n.Pair {
		fmt.Fprint(out, "\nThese two nodes do NOT fail over: if either is lost, nobody serves.\n")
		if n.VIP != "" {
			fmt.Fprintf(out, "%sFor a pair, run this command again with --pair --force.\n", pairOrWitness)
		}
		fmt.Fprintln(out, "To add a witness later, run the line above on the witness, with --witness at the end.")
	}
	if len(n.Join) > 1 || s.join != "" {
		fmt.Fprintln(out, "\nFirewalls must pass ports 7400 and 7401, TCP and UDP, between all nodes.")
		if n.Sync != "" {
			fmt.Fprintf(out, "Directors must also accept the sync daemon's multicast on %s, by default UDP port 8848.\n", n.Sync)
		}
	}
	fmt.Fprintln(out, "\nStart each node, in any order, and look at the cluster:\n  systemctl enable --now ipvs-ha\n  ipvs-ha status")
}

// questions asks for values that the command line does not provide.
type questions struct {
	ctx context.Context
	in  *bufio.Reader // nil: nobody can answer
	out io.Writer
}

// ask returns given if it is not empty. Otherwise it asks, and returns the answer, or standard if the
// answer is empty or nobody can answer. Once ctx is done, it returns standard.
func (q *questions) ask(given, question, standard string) string {
	if given != "" || q.in == nil || q.ctx.Err() != nil {
		return cmp.Or(given, standard)
	}
	fmt.Fprintf(q.out, "%s [%s]: ", question, standard)
	answer := make(chan string, 1)
	go func() { // a read from a terminal cannot be cancelled
		line, _ := q.in.ReadString('\n')
		answer <- strings.TrimSpace(line)
	}()
	select {
	case line := <-answer:
		return cmp.Or(line, standard)
	case <-q.ctx.Done():
		fmt.Fprintln(q.out)
		return standard
	}
}

// parseAddresses parses a list of IP addresses, separated by commas or spaces. "none" is empty.
func parseAddresses(text string) ([]netip.Addr, error) {
	if text == "none" {
		return nil, nil
	}
	var list []netip.Addr
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == ' ' }) {
		a, err := netip.ParseAddr(word)
		if err != nil {
			return nil, fmt.Errorf("%q is not an IP address", word)
		}
		list = append(list, a)
	}
	if len(list) == 0 {
		return nil, errors.New("the list has no addresses")
	}
	return list, nil
}

func checkDifferent(list []netip.Addr) error {
	for i, a := range list {
		if slices.Contains(list[:i], a) {
			return usagef("setup: %s is in the list of nodes twice", a)
		}
	}
	return nil
}

// hostName returns name, or the host's name if name is empty.
func hostName(name string) (string, error) {
	host, err := os.Hostname()
	if name == "" && err != nil {
		return "", fmt.Errorf("read the host's name: %w", err)
	}
	return cmp.Or(name, strings.ToLower(host)), nil
}
