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
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/secret"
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
  ipvs-ha setup --interface eth0 --others 10.9.0.12,10.9.0.13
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
	if err := s.checkFiles(); err != nil {
		return err
	}
	node, err := s.node(cmd)
	if err == nil {
		node.name, err = hostName(s.name)
	}
	if err != nil {
		return err
	}
	text, err := s.readSecret()
	if err != nil {
		return err
	}
	if err := node.write(s.file, text); err != nil {
		return err
	}
	s.printNext(cmd.OutOrStdout(), node, text)
	return nil
}

func (s *setup) secretFile() string { return filepath.Join(filepath.Dir(s.file), "secret") }

// checkFiles returns an error if the command would replace a file without --force.
func (s *setup) checkFiles() error {
	if s.force {
		return nil
	}
	if _, err := os.Lstat(s.file); err == nil {
		return fmt.Errorf("%s exists; to replace it, add --force", s.file)
	}
	if s.secret != "" {
		if old, err := os.ReadFile(s.secretFile()); err == nil && strings.TrimSpace(string(old)) != s.secret {
			return fmt.Errorf("%s contains a different secret; to replace it, add --force", s.secretFile())
		}
	}
	return nil
}

// readSecret returns the content of the secret file: that of --secret, that of the existing file, or a
// new one.
func (s *setup) readSecret() (string, error) {
	text := s.secret
	if text == "" {
		old, err := os.ReadFile(s.secretFile())
		switch {
		case err == nil:
			text = strings.TrimSpace(string(old))
		case errors.Is(err, os.ErrNotExist):
			return newSecret(), nil
		default:
			return "", err
		}
	}
	if _, err := secret.Parse([]byte(text)); err != nil {
		return "", fmt.Errorf("the cluster's secret: %w", err)
	}
	return text, nil
}

// node asks for what the flags leave open, and returns the configuration.
func (s *setup) node(cmd *cobra.Command) (node, error) {
	hosts, err := localInterfaces()
	if err != nil {
		return node{}, err
	}
	if s.join != "" {
		return s.next(hosts)
	}
	q := questions{ctx: cmd.Context(), out: cmd.OutOrStdout()}
	if canAsk(cmd) {
		q.in = bufio.NewReader(cmd.InOrStdin())
	} else if s.others == "" {
		return node{}, usagef("setup: without a terminal, --others is required: the addresses of the other nodes, or none")
	}
	return s.first(&q, hosts)
}

// first returns the configuration of the first node.
func (s *setup) first(q *questions, hosts interfaces) (node, error) {
	n := node{cluster: q.ask(s.cluster, "Name of the cluster", "lb")}
	own, err := hosts.named(q.ask(s.iface, "Network interface to the other nodes", hosts.standard()))
	if err != nil {
		return node{}, err
	}
	n.address, n.sync = own.address, own.name
	if n.vip, err = hosts.forVIPs(q.ask(s.vip, "Interface for the virtual addresses, or none", own.name)); err != nil {
		return node{}, err
	}
	others, err := parseAddresses(q.ask(s.others, "This node is "+own.address.String()+". Addresses of the other nodes, or none", "none"))
	if err != nil {
		return node{}, usagef("setup: the other nodes: %w", err)
	}
	if s.witness != "" || len(others) == 1 {
		if q.in != nil && s.witness == "" {
			fmt.Fprintf(q.out, "\n%s", witnessAdvice)
		}
		witness, err := parseAddresses(q.ask(s.witness, "Address of the witness, or none", "none"))
		if err != nil || len(witness) > 1 {
			return node{}, usagef("setup: the witness: want one address or none: %w", cmp.Or(err, errors.New("there are several")))
		}
		n.witness = witness
		others = append(others, witness...)
	}
	n.join = append([]netip.Addr{own.address}, others...)
	n.expect = len(n.join)
	if err := q.ctx.Err(); err != nil {
		return node{}, errDeclined
	}
	return n, checkDifferent(n.join)
}

// next returns the configuration of a node other than the first, from the command line that the first
// node has printed. A node whose address is not in --join only joins an existing cluster.
func (s *setup) next(hosts interfaces) (node, error) {
	join, err := parseAddresses(s.join)
	if err == nil {
		err = checkDifferent(join)
	}
	if err != nil {
		return node{}, usagef("setup: --join: %w", err)
	}
	n := node{cluster: s.cluster, join: join, isWitness: s.isWitness}
	own, listed := hosts.with(join)
	if listed {
		n.expect = len(join)
	}
	if s.iface != "" || !listed {
		named, err := hosts.named(cmp.Or(s.iface, hosts.standard()))
		if err != nil {
			return node{}, err
		}
		if !listed {
			own = named
		} else if own.name != named.name {
			return node{}, usagef("setup: --interface %s: %s, an address in --join, is on %s", named.name, own.address, own.name)
		}
	}
	n.address = own.address
	if n.isWitness {
		return n, nil
	}
	n.sync = own.name
	n.vip, err = hosts.forVIPs(cmp.Or(s.vip, own.name))
	return n, err
}

// printNext prints what to do after the files are written.
func (s *setup) printNext(out io.Writer, n node, text string) {
	fmt.Fprintf(out, "wrote %s and %s\n", s.file, s.secretFile())
	if s.join == "" && len(n.join) > 1 {
		vip := ""
		if n.vip != n.sync {
			vip = " --vip " + cmp.Or(n.vip, "none")
		}
		line := fmt.Sprintf("ipvs-ha setup --join %s --cluster %s --secret %s", joinAddresses(n.join), n.cluster, strings.Fields(text)[0])
		fmt.Fprintf(out, "\nOn every other node, run this line as root. It contains the cluster's secret:\n  %s%s\n", line, vip)
		if len(n.witness) > 0 {
			fmt.Fprintf(out, "On the witness, %s, run:\n  %s --witness\n", n.witness[0], line)
		}
	}
	if s.join == "" && len(n.join) == 2 {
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

func joinAddresses(list []netip.Addr) string {
	words := make([]string, len(list))
	for i, a := range list {
		words[i] = a.String()
	}
	return strings.Join(words, ",")
}
