package firewall

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall/ruleset"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// noClients ends the message about rules that look open.
	noClients = "; its rules admit some hosts, such as the other nodes, but let no client in"
	// clientPort is a source port that all common systems may choose for TCP.
	clientPort = 50000
	// maxPrefixes limits one search among the clients. Each IPv6 address that a rule singles out takes 256.
	maxPrefixes = 4096
	// overlapsPerRule is the number of comparisons of prefixes that count as the work of one rule.
	overlapsPerRule = 8
)

// Members identifies the hosts of the cluster. A director reports only 16 addresses beside its cluster.address. A rule that
// admits an unknown address of a member looks like one for a client, and so hides the note vip-ports-closed. So does a
// rule that is not understood, such as one with an ipset.
type Members struct {
	Addresses []netip.Addr
	MACs      []string // with these, the kernel's neighbour table gives further addresses
}

// noHosts has the addresses that no other host's packets come from.
var noHosts = prefixes("0.0.0.0/8", "127.0.0.0/8", "224.0.0.0/4", "255.255.255.255/32", "::/127", "ff00::/8")

// linkLocal has the addresses that reach only a VIP of their own kind.
var linkLocal = prefixes("169.254.0.0/16", "fe80::/10")

func prefixes(texts ...string) (list []netip.Prefix) {
	for _, text := range texts {
		list = append(list, netip.MustParsePrefix(text))
	}
	return list
}

func single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// An audience says who the clients of each VIP can be.
type audience struct {
	network  *network
	insiders []netip.Prefix // no VIP has clients there
}

func (w *Watcher) audience(n *network) audience {
	a := audience{network: n, insiders: slices.Clone(noHosts)}
	add := func(address netip.Addr) { a.insiders = append(a.insiders, single(address)) }
	for _, v := range w.cfg.Table().AllVIPs() {
		add(v.Prefix.Addr())
	}
	own, _ := host.Addresses() // without them, a rule for this host counts as open
	for _, one := range own {
		add(one.Prefix.Addr())
		if hasBroadcast := one.Prefix.Addr().Is4() && one.Prefix.Bits() < 31; hasBroadcast {
			add(one.Prefix.Masked().Addr())
			add(lastOf(one.Prefix))
		}
	}
	if w.cfg.Members == nil {
		return a
	}
	members := w.cfg.Members()
	for _, address := range members.Addresses {
		add(address)
	}
	for _, link := range n.outer() {
		for address, mac := range host.Neighbours(link.Index) {
			if slices.Contains(members.MACs, mac.String()) {
				add(address)
			}
		}
	}
	return a
}

// clients are the hosts that may be meant to connect to one service or program.
type clients struct {
	insiders []netip.Prefix          // see audience
	others   []netip.Prefix          // no clients of this service either
	enter    func(ruleset.Link) bool // their packets may arrive there
}

// of returns the clients of a VIP, whose interface is own or unknown. The real servers of other services are among
// them, as web servers are clients of a database.
func (a audience) of(vip netip.Addr, own ruleset.Link, servers []ipvs.Destination) *clients {
	c := &clients{insiders: a.insiders}
	if !vip.IsLinkLocalUnicast() {
		c.others = append(c.others, linkLocal...)
	}
	for _, d := range servers {
		c.others = append(c.others, single(d.Addr.Addr()))
	}
	// Neighbours send a VIP's packets to the interface that answers ARP for it. Only a tunnel brings them another way.
	tunnels := a.network.tunnels
	unknown := a.network.link(own.Index).Name == "" || tunnels[own.Index]
	c.enter = func(l ruleset.Link) bool { return unknown || l == own || tunnels[l.Index] }
	return c
}

// entrances returns those of links through which the clients come.
func (c *clients) entrances(links []ruleset.Link) []ruleset.Link {
	return slices.DeleteFunc(slices.Clone(links), func(l ruleset.Link) bool { return !c.enter(l) })
}

// someClient reports whether may holds for a prefix that has only clients. If it is false for a prefix, it must be so for
// each part of that. The widest prefixes are tried first. A search that gets too long ends with true.
func (h *filter) someClient(ipv6 bool, may func(netip.Prefix) bool) bool {
	type part struct {
		prefix netip.Prefix
		except []netip.Prefix // of the prefix that it is half of
	}
	queue := []part{{netip.PrefixFrom(either(ipv6, netip.IPv6Unspecified(), netip.IPv4Unspecified()), 0), slices.Concat(h.clients.insiders, h.clients.others)}}
	for i := 0; i < len(queue); i++ { // it grows
		p := queue[i].prefix
		h.work += len(queue[i].except) / overlapsPerRule
		var except []netip.Prefix
		for _, e := range queue[i].except {
			if e.Overlaps(p) {
				except = append(except, e)
			}
		}
		lacksClients := slices.ContainsFunc(except, func(e netip.Prefix) bool { return e.Bits() <= p.Bits() })
		if lacksClients || !may(p) {
			continue
		}
		if len(except) == 0 || len(queue) > maxPrefixes {
			return true
		}
		for _, end := range []netip.Addr{p.Addr(), lastOf(p)} {
			queue = append(queue, part{netip.PrefixFrom(end, p.Bits()+1).Masked(), except})
		}
	}
	return false
}

// lastOf returns the greatest address of p.
func lastOf(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	for bit := p.Bits(); bit < 8*len(b); bit++ {
		b[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ := netip.AddrFromSlice(b)
	return last
}

// judgeForClients is judge for the packets of h.clients. The place of a drop is where most of them meet it.
func (h *filter) judgeForClients(p ruleset.Packet, links []ruleset.Link) ruleset.Judgement {
	if p.Way != ruleset.Through { // replies take whichever route leads to the client
		links = h.clients.entrances(links)
		if p.Protocol == unix.IPPROTO_TCP {
			p.FromPort = clientPort
		}
	}
	anyone := h.judgeOn(p, links)
	if anyone.Fate == ruleset.Accepted || anyone.Fate == ruleset.Dropped {
		return anyone
	}
	var widest ruleset.Judgement
	if h.someClient(p.IPv6, func(among netip.Prefix) bool {
		p.Clients = among
		j := h.judgeOn(p, links)
		if j.Fate == ruleset.Dropped && widest.Fate != ruleset.Dropped {
			widest = j
		}
		return j.Fate != ruleset.Dropped
	}) {
		return anyone
	}
	return widest
}
