// Package setup asks for what the flags of "ipvs-ha setup" leave open, and writes a node's files.
package setup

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

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/hostnet"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// pairOrWitness explains the two ways in which two directors survive the loss of either.
const pairOrWitness = `Two directors fail over as a pair, or with a witness. A pair needs no third machine, but if
the two lose all contact, both may serve. A witness prevents that: it is a third node that
only votes, runs on any machine that both directors can reach, and needs no ip_vs.
`

// Setup holds the answers to the questions, and the other flags.
type Setup struct {
	File      string
	Force     bool
	Afresh    bool // the keys of an existing configuration are dropped
	Name      string
	Cluster   string
	Interface string // to the other nodes
	VIP       string // for virtual addresses, or none
	Sync      string // for multicast sync, or none
	Others    string // on the first node: the other nodes, or none
	Witness   string // on the first node: the witness, or none
	Track     []string
	Programs  []string // names of units, or none
	Initial   []string // the first VIPs

	Pair, ChangesAlone                bool
	NoPair, NoChangesAlone, NoWitness bool // the flag is given as false

	// Peer is the other node of a pair. It stands for Others, Pair and ChangesAlone, and nothing is asked.
	Peer string

	Join       string // on the other nodes: all nodes
	Secret     string
	SecretFile string // from which the caller has read Secret
	Checksum   string // of Secret
	IsWitness  bool

	In            io.Reader
	Out, Warnings io.Writer
	CanAsk        bool                                         // In and Out are a terminal
	Daemons       func(context.Context) ([]ipvs.Daemon, error) // of this host, which multicast

	former          nodefiles.Former
	formerInterface string   // that has the former address; empty: none
	doubts          []string // about host names
}

// FlagError reports a flag that is missing or has an invalid value.
type FlagError struct{ error }

func flagf(format string, args ...any) error { return FlagError{fmt.Errorf(format, args...)} }

// WriteService installs or updates only the program, its units and its user.
func (s *Setup) WriteService(ctx context.Context) (changed bool, err error) {
	switch unit := nodefiles.OtherUnit(); {
	case !nodefiles.HasSystemd():
		return false, errors.New("systemd does not run this host; let its service manager run: ipvs-ha agent --config " + s.File)
	case unit != "":
		return false, fmt.Errorf("%s exists; upgrade its package, or remove it", unit)
	case os.Geteuid() != 0:
		return false, errors.New("only root can install the service")
	}
	// The new users may not be able to read the existing files yet.
	files, err := nodefiles.Existing(s.File)
	if err != nil {
		return false, err
	}
	return s.write(ctx, files)
}

// WriteNode writes the configuration and the secret, and prints what to do next.
func (s *Setup) WriteNode(ctx context.Context) (changed bool, err error) {
	// What can fail comes before the dialogue, so that no answers are lost.
	hosts, err := hostnet.List()
	if err != nil {
		return false, err
	}
	s.readFormer(hosts)
	namesNodes := s.Join+s.Others+s.Peer+s.Witness != ""
	s.keepWitness()

	name, err := s.nodeName()
	if err != nil {
		return false, err
	}
	units, err := nodefiles.ProgramUnits(s.Programs)
	if err != nil {
		return false, flagf("--program: %w", err)
	}
	if len(units) > 0 && slices.Contains(s.Track, "none") {
		return false, flagf("--track none contradicts --program, which tracks %s; leave out one of them", units[0])
	}
	text, err := s.readSecret()
	if err != nil {
		return false, err
	}
	old, err := configs.Load(s.File)
	existed := err == nil

	// A secret of its own would cut a member off from a cluster that has none.
	staysOpen := existed && old.Cluster.LacksSecretKey() && s.Secret == "" && !s.Afresh && !cluster.IsNew(old.DataDir)
	if staysOpen {
		text = ""
	}

	node, err := s.node(ctx, hosts)
	if err != nil {
		return false, err
	}
	if err := checkVRF(node.Address); err != nil {
		return false, err
	}
	node.Name = name
	node.SecretFile = s.secretKey()
	node.NoSecretKey = staysOpen
	node.Afresh = s.Afresh
	s.keepFormer(&node)
	if node.Sync, err = s.syncInterface(ctx); err != nil {
		return false, err
	}
	if s.IsWitness && len(units) > 0 {
		fmt.Fprintln(s.Out, "--program is left out: a witness tracks nothing")
		units = nil
	}
	for _, unit := range units {
		node.Track = append(node.Track, nodefiles.ProgramEntry(unit))
	}
	isTrackNamed := s.Track != nil || s.Programs != nil
	if slices.Equal(s.Track, []string{"none"}) {
		s.Track = nil
	}
	if s.IsWitness && len(s.Track) > 0 { // the directors' line, with --witness added
		fmt.Fprintln(s.Out, "--track is left out: a witness tracks nothing")
	} else if err := node.SetTrack(s.Track); err != nil {
		return false, flagf("--track: %w", err)
	}
	node.NoTrack = s.IsWitness || isTrackNamed && len(node.Track) == 0
	if s.IsWitness && len(s.Initial) > 0 {
		fmt.Fprintln(s.Out, "--initial-vip is left out: a witness takes no virtual addresses")
	} else if err := node.SetInitial(s.Initial); err != nil {
		return false, flagf("--initial-vip: %w", err)
	}

	stored := node
	if !namesNodes && s.hasFormerNodes(ctx, hosts, node) {
		stored.Join, stored.Expect = s.former.Cluster.Join, s.former.Cluster.Expect
	}
	files, err := stored.Files(s.File, text)
	if err != nil {
		return false, err
	}
	for _, doubt := range s.doubts {
		fmt.Fprintf(s.Warnings, "warning: %s; the agent will keep trying\n", doubt)
	}
	if err := s.guardOutput(node); err != nil {
		return false, err
	}
	if changed, err = s.write(ctx, files); err != nil {
		return false, err
	}
	s.nameIPVSAdm(changed)
	if changed {
		s.printNext(s.Out, node, text)
	}
	if changed && existed {
		s.warnOfOtherVIPs(old.VIP.Initial)
	}
	for _, unit := range units {
		s.warnOfUnit(ctx, unit)
	}
	return changed, nil
}

// readSecret returns the content of the secret file: the given secret, the existing one, or a new one. It is empty if the
// existing configuration says that there is none.
func (s *Setup) readSecret() (text string, err error) {
	switch {
	case s.Secret != "":
		if text, err = nodefiles.ParseSecret(s.Secret); err != nil {
			err = fmt.Errorf("the cluster's secret: %w", err)
		}
	case s.secretKey() == "" || filepath.IsAbs(s.secretKey()):
		if text, err = nodefiles.ReadSecret(cmp.Or(s.secretKey(), nodefiles.SecretFile(s.File)), nil); errors.Is(err, os.ErrNotExist) {
			text, err = secret.New(), nil
		}
	}
	if inUse, _, _ := strings.Cut(text, "\n"); err == nil && s.Checksum != "" && s.Checksum != secret.Checksum(inUse) {
		return "", errors.New("the cluster's secret is incomplete or mistyped: it does not fit --secret-checksum; copy the whole line again")
	}
	return text, err
}

// node asks for what the flags leave open, and returns the configuration.
func (s *Setup) node(ctx context.Context, hosts hostnet.Interfaces) (nodefiles.Node, error) {
	if s.Join != "" {
		return s.next(ctx, hosts)
	}
	if s.Peer != "" {
		peer, err := parsePeer(ctx, hosts, s.Peer)
		if err != nil {
			return nodefiles.Node{}, flagf("--peer: %w", err)
		}
		// The peer will use the interface that has its address, so this host must choose the same network.
		s.Interface = cmp.Or(s.Interface, hosts.Facing(peer))
		s.Others = s.Peer
		s.Pair, s.ChangesAlone = true, true
		s.CanAsk = false
	}
	q := questions{ctx: ctx, out: s.Out}
	if s.CanAsk {
		if err := nodefiles.CheckWritable(s.File); err != nil {
			return nodefiles.Node{}, err
		}
		if _, err := os.Stat(s.File); err == nil && !s.Force {
			fmt.Fprintf(q.out, "%s exists. Without --force, your answers are only compared with it.\n", s.File)
		}
		q.in = bufio.NewReader(s.In)
	} else if s.Others == "" && s.formerInterface == "" {
		return nodefiles.Node{}, flagf("with --yes or without a terminal, --others is required: the addresses of the other nodes, or none; for two hosts, use --peer ADDRESS")
	}
	return s.first(&q, hosts)
}

// expected returns cluster.expect for the node at index in a list of that many nodes; -1: it is not in the list. Of a
// long list only the first nodes create the cluster: if all could, they might create two.
func expected(nodes, index int) int {
	switch {
	case index < 0:
		return 0
	case nodes <= limits.Expect:
		return nodes
	case index < cluster.WantedVoters:
		return cluster.WantedVoters
	}
	return 0
}

var errPairWithoutVIP = errors.New("a pair needs an interface for virtual addresses: name one, or use a witness instead")

// parsePeer returns an error unless text names exactly one host, and not this one.
func parsePeer(ctx context.Context, hosts hostnet.Interfaces, text string) (hostnet.Peers, error) {
	peers, err := hostnet.ParsePeers(ctx, text)
	switch {
	case err != nil:
		return nil, err
	case len(peers) != 1:
		return nil, fmt.Errorf("a pair has one other host, not %d; for another number of nodes, use --others in place of --peer", len(peers))
	case hosts.IsLocal(peers[0]):
		return nil, fmt.Errorf("%s is this host; give the address of the other one", peers[0].Host)
	}
	return peers, nil
}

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
func (s *Setup) next(ctx context.Context, hosts hostnet.Interfaces) (nodefiles.Node, error) {
	join, err := hostnet.ParsePeers(ctx, s.Join)
	if err == nil {
		err = hosts.CheckDifferent(join)
	}
	if err != nil {
		return nodefiles.Node{}, flagf("--join: %w", err)
	}
	index, own, err := hosts.Find(join, s.Interface, s.former.Cluster.Address)
	s.Pair = s.Pair || s.staysPair(len(join))
	n := nodefiles.Node{Cluster: s.Cluster, Address: own.Address, Join: join.Hosts(), Expect: expected(len(join), index), IsWitness: s.IsWitness, Pair: s.Pair, ChangesAlone: s.ChangesAlone}
	if err == nil && !n.IsWitness {
		n.VIP, err = hostnet.ForVIPs(cmp.Or(s.VIP, s.defaultVIP(own)))
	}
	if err == nil && n.Pair {
		err = checkPair(n)
	}
	if err != nil {
		return nodefiles.Node{}, FlagError{err}
	}
	s.doubts = join.Doubts(own.Address)
	return n, nil
}

// nodeName returns the given name, or else the host's.
func (s *Setup) nodeName() (string, error) {
	host, err := os.Hostname()
	if s.Name == "" && err != nil {
		return "", fmt.Errorf("read the host's name: %w", err)
	}
	name := cmp.Or(s.Name, strings.ToLower(host))
	if err := nodefiles.CheckNames(name, "lb"); err != nil {
		return "", fmt.Errorf("%w; name this node with --node", err)
	}
	return name, nil
}

// checkVRF returns an error if the agent could not use this node's address.
func checkVRF(own netip.Addr) error {
	if e := host.OtherVRF(own); e != nil {
		return fmt.Errorf("this node's address %w; %s", e, e.Remedy())
	}
	return nil
}
