package firewall

import (
	"errors"
	"net/netip"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall/ruleset"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// maxLinks is the number of interfaces that are tried one by one. With more, a client's interface is unknown.
const maxLinks = 16

// legacyTables returns the tables that iptables-legacy may have, for "ip" or "ip6". Their rules are not read: to ask
// for a table creates it, and only root may see which ones exist.
func legacyTables(family string) (tables []string) {
	names, err := os.ReadFile("/proc/net/" + family + "_tables_names")
	if !errors.Is(err, os.ErrPermission) {
		return strings.Fields(string(names))
	}
	for _, name := range []string{"filter", "mangle", "nat", "raw"} {
		if _, err := os.Stat("/sys/module/" + family + "table_" + name + "/initstate"); err == nil {
			tables = append(tables, name)
		}
	}
	return tables
}

// A network answers questions about this host's interfaces and routes, and remembers the answers.
type network struct {
	links  map[int]ruleset.Link
	routes map[netip.Addr]host.Route
	// tunnels has the indexes of the links without ARP, such as that of a VPN.
	tunnels map[int]bool
}

func newNetwork() *network {
	return &network{links: map[int]ruleset.Link{}, routes: map[netip.Addr]host.Route{}, tunnels: map[int]bool{}}
}

func (n *network) link(index int) ruleset.Link {
	if _, known := n.links[index]; !known && index != 0 {
		l, _ := host.LinkAt(index)
		n.links[index] = ruleset.Link{Name: l.Name, Index: l.Index}
		n.tunnels[index] = l.NoARP
	}
	return n.links[index]
}

// route returns the interface that leads to an address, and whether the address is this host's.
func (n *network) route(to netip.Addr) (link ruleset.Link, local bool) {
	r, known := n.routes[to]
	if !known {
		r, _ = host.RouteOf(host.Packet{To: to})
		n.routes[to] = r
	}
	return n.link(r.Index), r.Local
}

// outer returns the interfaces through which clients may come: those with an address, except those of containers.
// It returns nil if they are unknown.
func (n *network) outer() []ruleset.Link { return n.addressed(isOfContainers) }

func isOfContainers(link ruleset.Link) bool {
	return link.Name == kubeLink || link.Name == "docker0" || link.Name == "docker_gwbridge" ||
		strings.HasPrefix(link.Name, "br-") && len(link.Name) == len("br-0123456789ab")
}

// addressed returns the interfaces with an address, except lo and those to omit. It returns nil if they are unknown.
func (n *network) addressed(omit func(ruleset.Link) bool) (links []ruleset.Link) {
	addresses, err := host.Reader{}.Addresses()
	if err != nil {
		return nil
	}
	for _, a := range addresses {
		if a.Scope != unix.RT_SCOPE_UNIVERSE {
			continue
		}
		link := n.link(a.Index)
		if link.Name != "lo" && !omit(link) && !slices.Contains(links, link) {
			if links = append(links, link); len(links) > maxLinks {
				return nil
			}
		}
	}
	return links
}

// named returns the interface with that name, or the zero Link.
func named(name string) ruleset.Link {
	l, _ := host.LinkNamed(name)
	return ruleset.Link{Name: l.Name, Index: l.Index}
}

// HasLegacyRules reports whether iptables-legacy or ip6tables-legacy may have rules on this host.
func HasLegacyRules() bool { return len(legacyTables("ip"))+len(legacyTables("ip6")) > 0 }
