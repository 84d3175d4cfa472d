package setup

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/hostnet"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

// FindPair returns the addresses of the pair that Peer or Join names, for an import. It takes no host names, because
// the import compares the addresses with those in the file.
func (s *Setup) FindPair() (keepalived.Pair, error) {
	hosts, err := hostnet.List()
	if err != nil {
		return keepalived.Pair{}, err
	}
	s.readFormer(hosts)
	if s.Join != "" {
		return secondOfPair(hosts, s.Join)
	}

	peer, err := typed.Addr(s.Peer)
	if err != nil {
		return keepalived.Pair{}, flagf("--peer needs the address of the other host: %w", err)
	}
	if hosts.IsLocal(hostnet.At(peer)) {
		return keepalived.Pair{}, flagf("--peer: %s is this host; give the address of the other one", peer)
	}

	peers := hostnet.Peers{hostnet.At(peer)}
	own, err := hosts.Named(hosts.Facing(peers))
	if err != nil {
		return keepalived.Pair{}, err
	}
	best := own.For(peers, s.former.Cluster.Address).Address

	// The route of this moment may belong to a VIP, on an interface that has nothing else.
	return keepalived.Pair{Peer: peer, Own: slices.Concat([]netip.Addr{best}, own.Addresses(), hosts.Beside(peer))}, nil
}

// secondOfPair returns the pair whose first and second host are in join.
func secondOfPair(hosts hostnet.Interfaces, join string) (keepalived.Pair, error) {
	firstText, secondText, _ := strings.Cut(join, ",")
	first, firstErr := typed.Addr(firstText)
	second, secondErr := typed.Addr(secondText)
	switch {
	case firstErr != nil || secondErr != nil:
		return keepalived.Pair{}, flagf("--join needs the addresses of the first host and of this one, separated by a comma; run the printed line as it is")
	case !hosts.IsLocal(hostnet.At(second)), hosts.IsLocal(hostnet.At(first)):
		return keepalived.Pair{}, flagf("this line is for the host %s; run it there. If that address is wrong, import again on %s, with the right --peer and --force", second, first)
	}
	return keepalived.Pair{Peer: first, Own: []netip.Addr{second}}, nil
}

// WriteImported writes the configuration and the secret of one host of an imported pair, and prints what to do next.
// command begins the line for the second host. isPrivate says that the import has read a private file.
func (s *Setup) WriteImported(ctx context.Context, peer netip.Addr, im *keepalived.Import, command string, isPrivate bool) error {
	node, err := s.importedNode(peer, im.Director, isPrivate)
	if err != nil {
		return err
	}
	secret, err := s.readSecret()
	if err != nil {
		return err
	}
	files, err := node.Files(s.File, secret)
	if err != nil {
		return err
	}
	if err := s.guardOutput(node); err != nil {
		return err
	}
	changed, err := s.write(ctx, files)
	if err != nil {
		return err
	}
	s.nameIPVSAdm(changed)
	cfg, err := configs.Load(s.File)
	if err != nil {
		return err
	}

	// Also if nothing has changed, because no other command prints this line.
	fmt.Fprintf(s.Out, "this node is %s at %s\n", node.Name, node.Address)
	if s.Join == "" {
		line, hint := s.lineFor(fmt.Sprintf("%s --join %s --cluster %s", command, strings.Join(node.Join, ","), nodefiles.Quote(node.Cluster)), secret)
		fmt.Fprintf(s.Out, "\nOn %s, %s:\n  %s\n", peer, hint, line)
	}
	printPorts(s.Out, cfg.Sync.Interface)
	s.printTakeover(cfg, node.Imported, len(im.Document.Services) > 0)
	return nil
}

// importedNode returns the node for d, or an error if it does not fit this host.
func (s *Setup) importedNode(peer netip.Addr, d *keepalived.Director, isPrivate bool) (nodefiles.Node, error) {
	if !filepath.IsAbs(s.former.Cluster.SecretFile) { // the line for the second host needs a secret
		s.former.Cluster.SecretFile = ""
	}
	name, err := s.nodeName()
	if err != nil {
		return nodefiles.Node{}, err
	}
	for _, interfaceName := range d.Interfaces {
		if _, err := hostnet.ForVIPs(interfaceName); err != nil {
			return nodefiles.Node{}, fmt.Errorf("nothing was written, because this host has %w; import each host's own file there", err)
		}
	}

	join := []string{d.Address.String(), peer.String()}
	if s.Join != "" {
		join[0], join[1] = join[1], join[0]
	}
	return nodefiles.Node{
		Name: name, Cluster: cmp.Or(s.Cluster, s.former.Cluster.Name, d.Cluster), Address: d.Address, Join: join, Pair: true, ChangesAlone: true,
		SecretFile: s.secretKey(),
		Imported:   &nodefiles.Imported{Failback: d.Failback, Keys: d.Keys, Hooks: d.Hooks, HooksWait: d.Hooks != "" && !nodefiles.HasHooks(s.File), Private: isPrivate},
	}, checkVRF(d.Address)
}

// printTakeover prints how to start this node beside keepalived.
func (s *Setup) printTakeover(cfg configs.Config, imported *nodefiles.Imported, hasServices bool) {
	fmt.Fprintf(s.Out, "\nLeave keepalived running, and start this node:\n  %s\n", s.startCommand("ipvs-ha", "agent"))
	if len(cfg.Commands()) > 0 || imported.Hooks != "" {
		fmt.Fprintf(s.Out, "  %s\n", s.startCommand("ipvs-ha-checker", "checker"))
	}

	fmt.Fprintln(s.Out, `When both nodes run, go on with "Take over on the same hosts" in docs/migration.md.`)
	if hasServices {
		fmt.Fprintln(s.Out, "Stop keepalived only as that page says, or it deletes the IPVS services.")
	}

	switch {
	case imported.HooksWait:
		fmt.Fprintf(s.Out, "\nThe hooks are switched off, so that they do not run while keepalived serves. Once it has stopped on both hosts, run:\n  %s && ipvs-ha reload\n",
			nodefiles.EnableHooksLine(s.File))
	case imported.Hooks != "":
		fmt.Fprintf(s.Out, "\nThe hooks are switched on, as they were. If keepalived still serves, move %s away, and import again before you start this node.\n", s.File)
	}
}
