// Package machine treats a real server as one thing, in all services that have it.
//
// A name stands for all ports of each address that a destination of that name has. Only where another name has a port of
// its own at the address, as with containers, does it stand for single ports. The state machine uses these rules, so they
// must not change within a feature level.
package machine

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// ErrUnknown follows the quoted name that Named does not find.
var ErrUnknown = errors.New("is neither an IP address nor ADDRESS:PORT, and no destination has that name")

// Servers are the sorted addresses of a machine. Port 0 stands for all ports.
type Servers []netip.AddrPort

// Has reports whether a destination belongs to s.
func (s Servers) Has(addr netip.AddrPort) bool {
	_, whole := slices.BinarySearchFunc(s, netip.AddrPortFrom(addr.Addr(), 0), netip.AddrPort.Compare)
	_, single := slices.BinarySearchFunc(s, addr, netip.AddrPort.Compare)
	return whole || single
}

// Services returns the services of t with a destination that belongs to s.
func (s Servers) Services(t ipvs.Table) (keys []ipvs.ServiceKey) {
	for service := range t.Services() {
		if slices.ContainsFunc(service.Destinations, func(d ipvs.Destination) bool { return s.Has(d.Addr) }) {
			keys = append(keys, service.Key)
		}
	}
	return keys
}

// Targets returns a copy of like for each of s.
func (s Servers) Targets(like ipvs.Target) []ipvs.Target {
	targets := make([]ipvs.Target, len(s))
	for i, server := range s {
		like.Address, like.Port = server.Addr(), server.Port()
		targets[i] = like
	}
	return targets
}

// Sorted returns the servers in list, each once. It modifies list.
func Sorted(list []netip.AddrPort) Servers {
	slices.SortFunc(list, netip.AddrPort.Compare)
	return slices.Compact(list)
}

// A Machine is what a name stands for. That of an address has only Servers.
type Machine struct {
	Name    string
	Servers Servers
	// Bearers are the destinations that have the name themselves.
	Bearers Servers

	// rival is a destination with another name that Servers include, because a bearer has all ports of its address.
	rival ipvs.Destination
}

// A View is a table as one caller sees it.
type View struct {
	Table   ipvs.Table
	Deleted []ipvs.DeletedServer // within their delay
	Names   ipvs.LocalNames
	Caller  ipvs.Scope
	Service ipvs.ServiceKey // the zero value = every service
}

// ServicesOf returns the services that have m, even as a deleted server, in key order.
func (v View) ServicesOf(m Machine) []ipvs.ServiceKey {
	keys := m.Servers.Services(v.Table)
	for _, one := range v.Deleted {
		if m.Servers.Has(one.Destination.Addr) {
			keys = append(keys, one.Service)
		}
	}
	slices.SortFunc(keys, ipvs.ServiceKey.Compare)
	return slices.Compact(keys)
}

// ServicesNamed returns the services that the caller means by a name, in key order.
func (v View) ServicesNamed(name string) (keys []ipvs.ServiceKey) {
	for _, b := range v.Names.Meant(name, v.Table.Bearers(name, false), v.Caller) {
		keys = append(keys, b.Service)
	}
	return keys
}

// Named returns the machine with a name. A deleted server counts unless the table has given its name to another address
// of its family. The error matches ErrUnknown.
func (v View) Named(name string) (Machine, error) {
	elsewhere := func(b ipvs.Bearer) bool { return v.Service != ipvs.ServiceKey{} && b.Service != v.Service }
	bearers := slices.DeleteFunc(v.Table.Bearers(name, true), elsewhere)

	addresses, families := map[netip.Addr]bool{}, map[bool]bool{}
	for _, b := range bearers {
		addresses[b.Server.Addr()], families[b.Server.Addr().Is4()] = true, true
	}
	for _, one := range v.Deleted {
		b := ipvs.Bearer{Service: one.Service, Server: one.Destination.Addr}
		replaced := families[b.Server.Addr().Is4()] && !addresses[b.Server.Addr()]
		if one.Destination.Name == name && name != "" && !replaced && !elsewhere(b) {
			bearers = append(bearers, b)
		}
	}
	if len(bearers) == 0 {
		return Machine{}, fmt.Errorf("%q %w", name, ErrUnknown)
	}

	m := Machine{Name: name}
	for _, b := range v.Names.Meant(name, bearers, v.Caller) {
		m.Bearers = append(m.Bearers, b.Server)
	}
	m.Bearers = Sorted(m.Bearers)
	m.Servers = m.widened(v.Table)
	m.rival = v.rivalOf(m)
	return m, nil
}

// widened returns the bearers, with all ports of each address that m has to itself.
func (m Machine) widened(t ipvs.Table) (servers Servers) {
	shared := map[netip.Addr]bool{}
	for s := range t.Services() {
		for _, d := range s.Destinations {
			if d.Name != "" && d.Name != m.Name && !m.Bearers.Has(d.Addr) {
				shared[d.Addr.Addr()] = true
			}
		}
	}

	for _, b := range m.Bearers {
		if !shared[b.Addr()] {
			b = netip.AddrPortFrom(b.Addr(), 0)
		}
		servers = append(servers, b)
	}
	return slices.Compact(servers)
}

// rivalOf returns a destination with another name at an address of which m has all ports, or the zero value.
func (v View) rivalOf(m Machine) ipvs.Destination {
	for s := range v.Table.Services() {
		if !v.Caller.Has(s.Key) || v.Service != (ipvs.ServiceKey{}) && v.Service != s.Key {
			continue
		}
		for _, d := range s.Destinations {
			if d.Name != "" && d.Name != m.Name && m.Bearers.Has(netip.AddrPortFrom(d.Addr.Addr(), 0)) {
				return d
			}
		}
	}
	return ipvs.Destination{}
}

// CheckAlone is CheckOne for a change that must also spare the other names at the addresses of m.
func (m Machine) CheckAlone() error {
	if m.rival.Name != "" {
		return fmt.Errorf("%q has all ports of %s in a service with several ports, and so would include %q; name the service too, or use the address",
			m.Name, m.rival.Addr.Addr(), m.rival.Name)
	}
	return m.CheckOne()
}

// CheckOne returns an error if the name has two addresses of one family. These are probably different hosts, such as the
// "primary" of two databases, and a change must not hit both.
func (m Machine) CheckOne() error {
	for i := 1; i < len(m.Bearers); i++ {
		if a, b := m.Bearers[i-1], m.Bearers[i]; a.Addr() != b.Addr() && a.Addr().Is4() == b.Addr().Is4() {
			return fmt.Errorf("several destinations have the name %q, such as %s and %s; use the address", m.Name, a, b)
		}
	}
	return nil
}
