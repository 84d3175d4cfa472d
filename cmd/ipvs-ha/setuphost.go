package main

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// localInterface is a network interface of this host that is up, with its first unicast address.
type localInterface struct {
	name    string
	address netip.Addr
	all     []netip.Addr
}

type interfaces []localInterface

// localInterfaces returns the interfaces that have an address which other hosts may reach. The loopback
// interface comes last.
func localInterfaces() (interfaces, error) {
	links, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	var list, loopback interfaces
	for _, l := range links {
		addresses, err := l.Addrs()
		if err != nil || l.Flags&net.FlagUp == 0 {
			continue
		}
		i := localInterface{name: l.Name}
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil && !p.Addr().IsLinkLocalUnicast() {
				i.all = append(i.all, p.Addr().Unmap())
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
		list[i].address = list[i].all[0]
	}
	return list, nil
}

// standard returns the name of the interface of the default route, or of the first interface.
func (list interfaces) standard() string {
	for _, outside := range []string{"192.0.2.1:9", "[2001:db8::1]:9"} { // for documentation; connect(2) sends nothing
		conn, err := net.Dial("udp", outside)
		if err != nil {
			continue
		}
		own := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		conn.Close()
		if i, found := list.with([]netip.Addr{own}); found {
			return i.name
		}
	}
	if len(list) == 0 {
		return ""
	}
	return list[0].name
}

// with returns the interface that has one of the addresses, with that address.
func (list interfaces) with(addresses []netip.Addr) (localInterface, bool) {
	for _, a := range addresses {
		for _, i := range list {
			if slices.Contains(i.all, a) {
				i.address = a
				return i, true
			}
		}
	}
	return localInterface{}, false
}

// named returns the interface with that name.
func (list interfaces) named(name string) (localInterface, error) {
	names := make([]string, len(list))
	for n, i := range list {
		if i.name == name {
			return i, nil
		}
		names[n] = i.name
	}
	return localInterface{}, usagef("setup: no interface %q that is up and has an address; this host has: %s", name, strings.Join(names, ", "))
}

// forVIPs returns the name of the interface for virtual addresses, or "" for none. The interface needs
// no address.
func (interfaces) forVIPs(name string) (string, error) {
	if name == "none" {
		return "", nil
	}
	if _, err := net.InterfaceByName(name); err != nil {
		return "", usagef("setup: no interface %q for virtual addresses", name)
	}
	return name, nil
}
