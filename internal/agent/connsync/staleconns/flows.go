package staleconns

import (
	"net/netip"

	vlink "github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A flowFilter selects the conntrack entries of connections that needed a VIP on this host.
type flowFilter struct {
	vips, own addresses
	ended     map[tuple]bool // to the stranded sockets
	away      func() bool
	table     ipvs.Table
	marked    addresses      // real servers of firewall-mark services
	served    map[tuple]bool // it adds the sockets of this host's real servers whose connections have ended
}

func (f *flowFilter) setTable(t ipvs.Table) {
	f.table, f.marked = t, addresses{}
	for s := range t.Services() {
		if s.Key.FWMark != 0 {
			for _, d := range s.Destinations {
				f.marked[d.Addr.Addr()] = true
			}
		}
	}
}

func tupleOf(t vlink.IPTuple) tuple {
	return tuple{t.Protocol, netip.AddrPortFrom(host.Addr(t.SrcIP), t.SrcPort), netip.AddrPortFrom(host.Addr(t.DstIP), t.DstPort)}
}

// MatchConntrackFlow implements vlink.CustomConntrackFilter.
func (f flowFilter) MatchConntrackFlow(flow *vlink.ConntrackFlow) bool {
	tcp, _ := flow.ProtoInfo.(*vlink.ProtoInfoTCP)
	open := tcp != nil && tcp.State < nl.TCP_CONNTRACK_TIME_WAIT
	return f.stranded(tupleOf(flow.Forward), tupleOf(flow.Reverse), open) && f.away()
}

// stranded judges an entry by its two directions. open means a TCP connection that has not ended.
func (f flowFilter) stranded(request, reply tuple, open bool) bool {
	switch {
	case open && f.toOwnServer(request, reply):
		f.served[reply] = true
		return true
	case f.ended[request], f.ended[reply.reversed()], f.vips[request.from.Addr()]:
		return true
	case f.balanced(request, reply): // it goes on elsewhere, and needs its entry if the VIP returns
		return false
	case f.vips[reply.to.Addr()]: // source NAT to a VIP
		return true
	case !f.vips[request.to.Addr()]:
		return false
	case reply.from != request.to: // destination NAT, such as a container's port
		return true
	}
	// What this host sends or routes to the VIP reaches the new owner.
	return !f.own[reply.to.Addr()] && !open
}

// toOwnServer reports whether a service with source NAT has given another host's connection to the server on this host.
// That gets no translation, so the next owner cannot continue it.
func (f flowFilter) toOwnServer(request, reply tuple) bool {
	return f.vips[request.to.Addr()] && f.own[reply.from.Addr()] && !f.own[request.from.Addr()] && translates(f.table, request)
}

// translates reports whether a request is for a service with source NAT.
func translates(t ipvs.Table, request tuple) bool {
	s := t.ServiceFor(ipvs.Protocol(request.protocol), request.to)
	return s != nil && !s.SNAT.IsZero()
}

// balanced reports whether IPVS forwards a connection.
func (f flowFilter) balanced(request, reply tuple) bool {
	return f.marked[reply.from.Addr()] || f.table.ServiceFor(ipvs.Protocol(request.protocol), request.to) != nil
}
