package keepalived

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Pair says that the file belongs to Options.Host, and that this host and Peer become a pair.
type Pair struct {
	Peer netip.Addr
	Own  []netip.Addr // from which this host may reach Peer, the best first; VIPs may be among them
	Node string       // the name of this node; empty: the host name

	// First is nil on the first host, whose table both will use. On the second, it is the first one's Director.Shared.
	First *Shared
}

// Shared is what the configurations of a pair must have in common, although the two files may differ.
type Shared struct {
	// Networks has a VIP of each network of the table. The name "" stands for vip.interface. The names come from
	// the first host's interfaces, and the second may have others. It is empty if the table has no networks.
	Networks map[string]netip.Addr

	Checksum string // of the VIPs, the services, and the names by which the table refers to a configuration; empty: unknown
}

// Director is the configuration of one host of a Pair.
type Director struct {
	Cluster    string // a name for it
	Address    netip.Addr
	Failback   time.Duration // 0: off
	Keys       string        // YAML with all keys but node, cluster and hooks
	Hooks      string        // YAML with that key; empty: none
	Interfaces []string      // that get VIPs
	PeerID     string        // the peer's Options.ID; empty: its host name
	Shared     Shared
}

// becomePair makes the two hosts the only directors. It needs the instances.
func (c *converter) becomePair(p Pair) error {
	r := &c.router
	switch {
	case len(r.instances) == 0:
		return fmt.Errorf("the file has no vrrp_instance, so its hosts share no VIP, which a pair needs; %s", withoutPeer)
	case c.isVIP(p.Peer):
		return fmt.Errorf("%s is a VIP; give the other host's own address", p.Peer)
	case len(c.ids) > 2:
		return fmt.Errorf("the file has lines for the hosts %s, but a pair is two; %s", joinWords(c.ids), withoutPeer)
	case len(c.ids) == 2 && !slices.Contains(c.ids, c.id):
		return fmt.Errorf("the file has lines for the hosts %s, but not for %q; say with --config-id which one this host is", joinWords(c.ids), c.id)
	case len(c.ids) == 1 && c.ids[0] != c.id:
		c.notes.add(Differs, c.start, "@"+c.ids[0], "the import leaves out the lines for %s, because it takes this host for %q. If keepalived runs with another --config-id here, import again with that and --force", c.ids[0], c.id)
	}

	own, err := c.ownAddress(p)
	if err != nil {
		return err
	}
	r.source, r.peers = own.String(), []string{p.Peer.String()}
	if c.hosts.sources[own] == "" {
		c.hosts.sources[own] = onThisMachine
	}
	c.hosts.peers[p.Peer] = true
	return nil
}

const withoutPeer = "import it with --config in place of --peer"

// ownAddress returns this host's address in the pair, or an error if the file is about other hosts.
func (c *converter) ownAddress(p Pair) (netip.Addr, error) {
	r, h := &c.router, &c.hosts
	isOwn := func(a netip.Addr) bool { return slices.Contains(h.here, a) || slices.Contains(p.Own, a) || c.isVIP(a) }
	others := slices.DeleteFunc(slices.Clone(r.peers), func(peer string) bool { return isOwn(netip.MustParseAddr(peer)) })
	source, _ := netip.ParseAddr(r.source) // the file may have none
	isFirst := p.First == nil

	// keepalived sends multicast from any address, so only with unicast_peer does the source say whose file this is.
	if len(h.peers) == 0 {
		maps.DeleteFunc(h.sources, func(a netip.Addr, _ string) bool { return !isOwn(a) })
	}
	if source.IsValid() && !isOwn(source) && len(r.peers) == 0 {
		c.noteForeignSource(source)
		source = netip.Addr{}
	}

	switch {
	case source.IsValid() && !isOwn(source):
		return source, fmt.Errorf("the file is that of the host %s, and this host does not have that address; correct unicast_src_ip or mcast_src_ip, or import each host's own file there", source)
	case len(others) == 0 && len(r.peers) > 0:
		return source, errors.New("unicast_peer names only this host, so the file is the other host's; import each host's own file there")
	case len(others) > 1:
		return source, fmt.Errorf("unicast_peer names the other hosts %s, but a pair has one; %s", joinWords(others), withoutPeer)
	case isFirst && len(others) == 1 && !h.peers[p.Peer]:
		return source, fmt.Errorf("unicast_peer says that the other host is %s, not %s; use --peer %[1]s", others[0], p.Peer)
	}

	candidates := p.Own
	if facesPeer := slices.Contains(others, p.Peer.String()) || slices.Contains(p.Own, source); isFirst && facesPeer {
		candidates = slices.Concat([]netip.Addr{source}, p.Own)
	}
	for _, a := range candidates {
		if a.BitLen() == p.Peer.BitLen() && !c.isVIP(a) {
			return a, nil
		}
	}
	return source, fmt.Errorf("apart from VIPs, this host has no address from which it reaches %s", p.Peer)
}

// noteForeignSource notes the lines with which this host sends multicast from an address that it does not have.
func (c *converter) noteForeignSource(source netip.Addr) {
	for _, i := range c.router.instances {
		s := i.Last("unicast_src_ip", "mcast_src_ip")
		if s == nil {
			continue
		}
		if a, _ := netip.ParseAddr(s.Arg(1)); a == source {
			c.notes.add(Differs, s.Line, s.Keyword(), "this host does not have the address %s, so its agent uses one that it has", source)
		}
	}
}

// half returns the configuration of this host, which is one of the pair p.
func (c *converter) half(p Pair) (*Director, error) {
	r := &c.router
	if p.First != nil {
		c.adoptNetworks(p.First.Networks)
	}
	d := &Director{Cluster: c.clusterName(), Address: netip.MustParseAddr(r.source), Failback: r.failback, Shared: c.shared()}
	if p.First != nil && p.First.Checksum != "" && p.First.Checksum != d.Shared.Checksum && c.incomplete() == nil {
		return nil, fmt.Errorf("the file has other VIPs, groups, services or names for checks than that of %s, whose table both hosts will use. Compare what "+
			"ipvs-ha import keepalived FILE prints on the two hosts, and import a corrected copy. To accept the difference, leave out --table-checksum", p.Peer)
	}

	// Both hosts get an agent, so only a file that syncs by multicast needs that.
	at := r.instances[0].Line
	cluster := c.cluster(r.source, c.directors(), "pair: true")
	d.Keys = c.accepted(at, cluster, c.director(at, r.sync)+c.localYAML(r.source))
	if hooks := c.hooks.yaml(); strings.Contains(d.Keys, hooks) { // otherwise the import is incomplete
		d.Keys, d.Hooks = strings.Replace(d.Keys, hooks, "", 1), hooks
	}

	d.Interfaces = append(slices.Sorted(maps.Values(c.networks)), r.main)
	if others := slices.DeleteFunc(slices.Clone(c.ids), func(id string) bool { return id == c.id }); len(others) == 1 {
		d.PeerID = others[0]
	}
	c.notes.add(Differs, at, "", "the two hosts become a pair, which fails over without a third machine. After one has crashed, the table cannot be changed until it is back. If they lose all contact, both may serve, as with keepalived. See docs/pairs.md")
	return d, nil
}

// adoptNetworks gives this host's interfaces the names of the first host's table. Even with equal interfaces, another order of the
// instances would make another one vip.interface, and the VIPs would change places.
func (c *converter) adoptNetworks(networks map[string]netip.Addr) {
	r := &c.router
	if len(networks) == 0 {
		return
	}
	maps.DeleteFunc(c.networks, func(_, interfaceName string) bool { return r.vipOn(interfaceName).IsValid() })
	for name, vip := range networks {
		switch n, known := r.vipIndex[vip]; {
		case !known: // the checksum differs
		case name == "":
			r.main = r.vips[n].interfaceName
		default:
			c.networks[name] = r.vips[n].interfaceName
		}
	}
}

// vipOn returns the first VIP of an interface, or the zero value.
func (r *router) vipOn(interfaceName string) netip.Addr {
	for _, v := range r.vips {
		if v.interfaceName == interfaceName {
			return v.prefix.Addr()
		}
	}
	return netip.Addr{}
}

// shared returns what the other host must agree with.
func (c *converter) shared() Shared {
	r := &c.router
	var facts []string
	names := map[string]string{} // of the networks, by interface
	s := Shared{Networks: map[string]netip.Addr{}}
	for _, name := range slices.Sorted(maps.Keys(c.networks)) {
		facts = append(facts, "network "+name)
		names[c.networks[name]] = name
	}
	for name, interfaceName := range c.networks {
		if vip := r.vipOn(interfaceName); vip.IsValid() {
			s.Networks[name] = vip
		}
	}
	if vip := r.vipOn(r.main); vip.IsValid() && len(c.networks) > 0 {
		s.Networks[""] = vip
	}

	for _, v := range r.vips {
		facts = append(facts, fmt.Sprintf("vip %s %q %q", v.prefix, v.unit.group, names[v.interfaceName]))
	}
	for _, service := range c.doc.Services {
		if service.Key.FWMark != 0 { // each host of a keepalived pair may have marks of its own
			facts = append(facts, "service for a mark")
		} else {
			facts = append(facts, "service "+service.Key.String())
		}
	}
	for _, section := range c.localSections(r.source) {
		for _, entry := range section.entries {
			name, _, _ := strings.Cut(entry, ": ")
			facts = append(facts, section.key+" "+name)
		}
	}
	slices.Sort(facts)
	s.Checksum = fmt.Sprintf("%.4x", sha256.Sum256([]byte(strings.Join(facts, "\n"))))
	return s
}
