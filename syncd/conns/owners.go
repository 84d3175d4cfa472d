package conns

import (
	"cmp"
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The kernel gives a TCP service on ftpPort the connections to ftpData and to unprivileged ports too.
const ftpPort, ftpData, unprivileged = 21, 20, 1024

// An owner is a destination to which a service may have given an entry.
type owner struct {
	service *ipvs.Service
	ipvs.Destination
}

// owners says what a table reveals about the origin of entries. It is immutable.
type owners struct {
	table  ipvs.Table
	marked map[netip.Addr][]owner // the destinations of firewall-mark services, lowest mark first

	overlap bool // a server of a firewall-mark service has another destination too
	engines bool // a service has a persistence engine
	plain   bool // no service has a mark, or takes several ports

	udp bool // a service may get UDP flows
	// answeredUDP means that their answers may pass IPVS. They prolong a flow, but make no sync record (ip_vs_out).
	answeredUDP bool

	// shortest is the shortest persistence timeout, or 0.
	shortest ipvs.Seconds
}

// of returns the owners of t: o itself if they are. o may be nil.
func (o *owners) of(t ipvs.Table) *owners {
	if o != nil && o.table.Same(t) {
		return o
	}
	o = &owners{table: t, marked: map[netip.Addr][]owner{}, plain: true}
	for s := range t.Services() {
		o.engines = o.engines || s.Persistence.Engine != ""
		o.plain = o.plain && s.Key.Port != 0 && s.Key.Port != ftpPort
		if s.Key.FWMark != 0 || s.Key.Has(ipvs.UDP) {
			o.udp = true
			o.answeredUDP = o.answeredUDP || slices.ContainsFunc(s.Destinations, func(d ipvs.Destination) bool { return d.Forward == ipvs.Masq })
		}
		if timeout := s.Persistence.Timeout; timeout != 0 {
			o.shortest = min(cmp.Or(o.shortest, timeout), timeout)
		}
		if s.Key.FWMark != 0 {
			for _, d := range s.Destinations {
				o.marked[d.Addr.Addr()] = append(o.marked[d.Addr.Addr()], owner{s, d})
			}
		}
	}
	for s := range t.Services() {
		for _, d := range s.Destinations {
			others := o.marked[d.Addr.Addr()]
			o.overlap = o.overlap || len(others) > 1 || len(others) == 1 && others[0].service != s
		}
	}
	return o
}

// marking returns the service to which the kernel gives packets of c's family with that mark, or nil.
func (o *owners) marking(c *Connection, mark uint32) *ipvs.Service {
	return o.table.Service(o.table.WrittenKey(ipvs.ServiceMarked(ipvs.FamilyOf(c.Client.Addr()), mark)))
}

// templateMark returns the mark in the address of a template without a protocol.
func templateMark(c *Connection) uint32 { return binary.BigEndian.Uint32(c.Virtual.Addr().AsSlice()) }

// list returns the port list of c, or nil. Unlike other marks, that of a list follows from the address and the port.
func (o *owners) list(c *Connection) *ipvs.Service {
	var s *ipvs.Service
	switch {
	case !o.table.UsesPortLists():
	case c.Protocol == 0:
		s = o.marking(c, templateMark(c))
	case c.Flags&Template == 0:
		s = o.table.ServiceFor(ipvs.Protocol(c.Protocol), c.Virtual)
	}
	if s == nil || !s.Key.IsList() {
		return nil
	}
	return s
}

// addressed returns the service that gets the packets of c if they have no mark, or nil (ip_vs_service_find).
func (o *owners) addressed(c *Connection) *ipvs.Service {
	at := func(port uint16) *ipvs.Service {
		return o.table.Service(ipvs.ServiceAt(ipvs.Protocol(c.Protocol), netip.AddrPortFrom(c.Virtual.Addr(), port)))
	}
	port := c.Virtual.Port()
	if s := at(port); s != nil {
		return s
	}
	if s := at(ftpPort); s != nil && s.Key.Protocol == ipvs.TCP && (port == ftpData || port >= unprivileged || port == 0) {
		return s
	}
	return at(0)
}

// candidates appends the destinations that may have got c, whatever its mark: first those of a service with its address.
func (o *owners) candidates(list []owner, c *Connection) []owner {
	server, port := c.Server.Addr(), c.Virtual.Port()
	consider := func(one owner) {
		keepsPort := one.Addr.Port() == 0 || one.service.Persistence.Timeout != 0 && (port == 0 || port != one.service.Key.Port)
		if one.Addr == c.Server || keepsPort && c.Server.Port() == port {
			list = append(list, one)
		}
	}
	if s := cmp.Or(o.list(c), o.addressed(c)); s != nil {
		i, _ := slices.BinarySearchFunc(s.Destinations, server, func(d ipvs.Destination, a netip.Addr) int { return d.Addr.Addr().Compare(a) })
		for ; i < len(s.Destinations) && s.Destinations[i].Addr.Addr() == server; i++ {
			consider(owner{s, s.Destinations[i]})
		}
	}
	for _, one := range o.marked[server] {
		key := one.service.Key
		named := c.Protocol == 0 && key.FWMark == templateMark(c)
		if key.Family == ipvs.FamilyOf(c.Client.Addr()) && (named || c.Flags&Template == 0) {
			consider(one)
		}
	}
	return list
}

// differ reports whether candidates belong to several services, and whether they have several forwarding methods.
func differ(candidates []owner) (services, methods bool) {
	for _, one := range candidates {
		services = services || one.service != candidates[0].service
		methods = methods || one.Forward != candidates[0].Forward
	}
	return services, methods
}

// binds reports whether a kernel with the table assigns a copy of c to a destination (ip_vs_find_dest).
func (o *owners) binds(c *Connection) bool {
	var s *ipvs.Service
	if c.Mark != 0 {
		s = o.marking(c, c.Mark)
	}
	if s == nil {
		if s = o.addressed(c); s == nil || s.Key.Port == ftpPort && c.Virtual.Port() == 0 {
			return false
		}
	}
	_, exact := s.Destination(c.Server)
	_, portless := s.Destination(netip.AddrPortFrom(c.Server.Addr(), 0))
	return exact || portless
}

// services is what a Follower knows about the table.
type services struct {
	written, effective *owners // nil = unknown
}

// fatal reports whether a copy of r would crash the kernel with its first packet: Linux reads the options of a tunnel from
// the destination, even if the entry has none (ip_vs_tunnel_xmit).
func (s services) fatal(r record) bool {
	if s.effective == nil || r.flags()&(methods|Template) != Tunnel {
		return false
	}
	c := r.connection()
	return !s.effective.binds(&c)
}

// examine reports whether only the kernel's memory has the service or the forwarding method of r, and whether no kernel
// assigns a copy of r to its destination. Both are false for the entries of foreign services.
func (s services) examine(r record) (ambiguous, detached bool) {
	if s.written == nil || s.written.plain {
		return false, false
	}
	var room [4]owner
	c := r.connection()
	candidates := s.written.candidates(room[:0], &c)
	several, mixed := differ(candidates)
	return several || mixed, len(candidates) > 0 && !s.written.binds(&c)
}

// owns reports whether a destination of the table may have got r.
func (s services) owns(r record) bool {
	return s.written != nil && len(s.written.candidates(nil, new(r.connection()))) > 0
}
