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

	"github.com/ipvs-ha/ipvs-ha/cmd/ipvs-ha/internal/hostnet"
	"github.com/ipvs-ha/ipvs-ha/cmd/ipvs-ha/internal/nodefiles"
)

// witnessAdvice explains why a cluster of two directors should have a witness.
const witnessAdvice = `Two directors alone do not survive the loss of either, because neither can tell whether the
other one or only the network has failed. A witness is a third node that only votes. It runs
on any machine that both directors can reach, and needs no ip_vs.
`

// setup holds the answers to the questions of "ipvs-ha setup", and its other flags.
type setup struct {
	file    string
	force   bool
	name    string
	cluster string
	iface   string // to the other nodes
	vip     string // for virtual addresses, or none
	others  string // on the first node: the other nodes, or none
	witness string // on the first node: the witness, or none
	track   []string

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

The secret is in the file "secret" next to the configuration. The command replaces no
files unless you add --force. An existing secret is kept, unless --secret gives another.`,
		Example: `  ipvs-ha setup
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
	flags.StringVar(&s.others, "others", "", "on the first node: `addresses` of the other nodes, separated by commas, or none")
	flags.StringVar(&s.witness, "witness-address", "", "on the first node of two directors: `address` of the witness, or none (default none)")
	flags.StringVar(&s.join, "join", "", "on the other nodes: `addresses` of all nodes, separated by commas")
	flags.StringVar(&s.secret, "secret", "", "the cluster's `secret`")
	flags.StringArrayVar(&s.track, "track", nil, "an `entry` of track, which a director needs: process=haproxy, or YAML such as '{process: haproxy, fall: 3}'; may be repeated")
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
	}
	if !s.force {
		if err := nodefiles.Check(s.file, s.secret); err != nil {
			return err
		}
	}
	node, err := s.node(cmd)
	if err == nil {
		node.Name, err = hostName(s.name)
	}
	if err != nil {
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
	n.Address, n.Sync = own.Address, own.Name
	if n.VIP, err = hostnet.ForVIPs(q.ask(s.vip, "Interface for the virtual addresses, or none", own.Name)); err != nil {
		return nodefiles.Node{}, usagef("setup: %w", err)
	}
	others, err := parseAddresses(q.ask(s.others, "This node is "+own.Address.String()+". Addresses of the other nodes, or none", "none"))
	if err != nil {
		return nodefiles.Node{}, usagef("setup: the other nodes: %w", err)
	}
	if s.witness != "" || len(others) == 1 {
		if q.in != nil && s.witness == "" {
			fmt.Fprintf(q.out, "\n%s", witnessAdvice)
		}
		witness, err := parseAddresses(q.ask(s.witness, "Address of the witness, or none", "none"))
		if err != nil || len(witness) > 1 {
			return nodefiles.Node{}, usagef("setup: the witness: want one address or none: %w", cmp.Or(err, errors.New("there are several")))
		}
		n.Witness = witness
		others = append(others, witness...)
	}
	n.Join = append([]netip.Addr{own.Address}, others...)
	n.Expect = len(n.Join)
	if err := q.ctx.Err(); err != nil {
		return nodefiles.Node{}, errDeclined
	}
	return n, checkDifferent(n.Join)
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
	n := nodefiles.Node{Cluster: s.cluster, Join: join, IsWitness: s.isWitness}
	own, listed := hosts.With(join)
	if listed {
		n.Expect = len(join)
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
	n.Sync = own.Name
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
		vip := ""
		if n.VIP != n.Sync {
			vip = " --vip " + cmp.Or(n.VIP, "none")
		}
		line := fmt.Sprintf("ipvs-ha setup --join %s --cluster %s --secret %s", n.JoinList(), n.Cluster, strings.Fields(text)[0])
		fmt.Fprintf(out, "\nOn every other node, run this line as root. It contains the cluster's secret:\n  %s%s%s\n", line, n.TrackFlags(), vip)
		if len(n.Witness) > 0 {
			fmt.Fprintf(out, "On the witness, %s, run:\n  %s --witness\n", n.Witness[0], line)
		}
	}
	if s.join == "" && len(n.Join) == 2 {
		fmt.Fprintf(out, "\n%sTo add a witness later, run the line above on the witness, with --witness at the end.\n", witnessAdvice)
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
