// Package hostnet finds the network interfaces and addresses that a node on this host can use.
package hostnet

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// Interface is a network interface of this host that is up, with its first unicast address.
type Interface struct {
	Name    string
	Address netip.Addr
	all     []netip.Addr
	subnets []netip.Prefix // the same, with their lengths
	below   string         // the interface of which this one is a macvlan or ipvlan; empty: none
}

// Addresses returns all addresses of i that other hosts may reach.
func (i Interface) Addresses() []netip.Addr { return slices.Clone(i.all) }

// Interfaces is the result of List.
type Interfaces []Interface

// List returns the interfaces that have an address which other hosts may reach. The loopback
// interface comes last.
func List() (Interfaces, error) {
	var c host.Conn
	defer c.Close()
	links, err := host.Complete("network interfaces", c.Links)
	if err != nil {
		return nil, err
	}
	addresses, _ := host.Addresses() // without them, no interface will do
	var list, loopback Interfaces
	for _, l := range links {
		i := Interface{Name: l.Name}
		if below := slices.IndexFunc(links, func(p host.Link) bool { return p.Index == l.Parent }); below >= 0 && (l.Kind == "macvlan" || l.Kind == "ipvlan") {
			i.below = links[below].Name
		}
		for _, a := range addresses {
			if l.Up && a.Index == l.Index && !a.Prefix.Addr().IsLinkLocalUnicast() {
				i.all = append(i.all, a.Prefix.Addr())
				i.subnets = append(i.subnets, a.Prefix)
			}
		}
		switch {
		case len(i.all) == 0:
			continue
		case l.Flags&net.FlagLoopback != 0:
			loopback = append(loopback, i)
		default:
			list = append(list, i)
		}
	}
	list = append(list, loopback...)
	for i := range list {
		slices.SortStableFunc(list[i].all, func(a, b netip.Addr) int { return a.BitLen() - b.BitLen() }) // IPv4 first
		list[i].Address = list[i].all[0]
	}
	return list, nil
}

// Standard returns the name of the interface of the default route, or of the first interface.
func (list Interfaces) Standard() string {
	// The addresses are for documentation.
	if name := list.towards([]netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}); name != "" {
		return name
	}
	if len(list) == 0 {
		return ""
	}
	return list[0].Name
}

// towards returns the name of the interface from whose address this host reaches one of the addresses, or "".
func (list Interfaces) towards(addresses []netip.Addr) string {
	for _, a := range addresses {
		conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, 9))) // connect(2) sends nothing
		if err != nil {
			continue
		}
		own := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		conn.Close()
		if i, found := list.With([]netip.Addr{own}); found {
			return list.lasting(i)
		}
	}
	return ""
}

// lasting returns the name of i, or that of the interface below it if both are in the subnet of i.Address. That is how
// keepalived's use_vmac holds a VIP, whose route may win for as long as this host has it.
func (list Interfaces) lasting(i Interface) string {
	for _, below := range list {
		if below.Name == i.below && slices.ContainsFunc(below.subnets, func(p netip.Prefix) bool { return p.Contains(i.Address) }) {
			return below.Name
		}
	}
	return i.Name
}

// Beside returns this host's addresses in the subnet of a, on any interface.
func (list Interfaces) Beside(a netip.Addr) (own []netip.Addr) {
	for _, i := range list {
		for _, p := range i.subnets {
			if p.Contains(a) {
				own = append(own, p.Addr())
			}
		}
	}
	return own
}

// With returns the interface that has one of the addresses, with that address.
func (list Interfaces) With(addresses []netip.Addr) (Interface, bool) {
	for _, a := range addresses {
		for _, i := range list {
			if slices.Contains(i.all, a) {
				i.Address = a
				return i, true
			}
		}
	}
	return Interface{}, false
}

// Named returns the interface with that name or alternative name.
func (list Interfaces) Named(name string) (Interface, error) {
	names, primary := make([]string, len(list)), host.Primary(name)
	for n, i := range list {
		if i.Name == primary {
			return i, nil
		}
		names[n] = i.Name
	}
	return Interface{}, fmt.Errorf("no interface %q that is up and has an address; this host has: %s", name, strings.Join(names, ", "))
}

// ForVIPs returns the name of the interface for virtual addresses, or "" for none. The interface needs
// no address.
func ForVIPs(name string) (string, error) {
	if name == "none" {
		return "", nil
	}
	if _, err := host.LinkNamed(name); err != nil {
		if _, err := netip.ParseAddr(strings.Split(name, "/")[0]); err == nil {
			return "", fmt.Errorf("no interface %q for virtual addresses: name an interface here, and give the address with --initial-vip", name)
		}
		return "", fmt.Errorf("no interface %q for virtual addresses", name)
	}
	return name, nil
}
