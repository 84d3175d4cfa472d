package why

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// judgeUnseen names the failures that leave no trace in the kernel's connections.
func (d diagnosis) judgeUnseen(f *findings, s *ipvs.Service) {
	if c, ok := impact.OnDirector(s); ok && len(d.directors) > 0 {
		f.fact("%s; %s", c.Effect, c.Remedy)
	}
	if d.idle > 0 && (d.asked.Has(ipvs.TCP) || d.key.FWMark != 0) {
		f.fact("a TCP session ends without notice when it has been idle for %s; to keep it, raise timeouts.tcp, or have the client or the server send keepalives more often", d.idle)
	}
	if d.ownClient && d.key.FWMark == 0 && d.client != d.key.Addr && len(d.flows) == 0 {
		f.fact("the programs on %s usually connect from the VIP; for those, run: ipvs-ha why %s %s", d.node, d.key.Addr, d.asked)
	}
	if !d.asked.Has(ipvs.UDP) && d.key.FWMark == 0 {
		return
	}
	if slices.ContainsFunc(s.Destinations, func(server ipvs.Destination) bool {
		return server.Forward != ipvs.Masq && (s.Flags&ipvs.OnePacket != 0 ||
			slices.ContainsFunc(d.flows, func(one flow) bool { return one.Transport() == ipvs.UDP && one.with(server) }))
	}) {
		doubtSource(f, "the real server", "the VIP")
	}
	if d.ownClient && d.ownServer.IsValid() { // the client has the VIP, so the kernel would answer it from the VIP
		doubtSource(f, "the server on "+d.node, d.ownServer.String())
	}
}

// doubtSource says that a UDP program must answer from an address. One that uses IP_PKTINFO does so without binding it.
func doubtSource(f *findings, who, address string) {
	f.unexamined("whether %s answers from %s: many UDP programs that listen on all addresses do not, and the client drops those answers; make such a program bind %[2]s", who, address)
}

// findDirectors notes which servers of s with masq are directors, and whether the client is this host.
func (d *diagnosis) findDirectors(s *ipvs.Service, isDirector, isLocal func(netip.Addr) bool) {
	d.ownClient = isLocal(d.client)
	for _, server := range s.Destinations {
		if a := server.Addr.Addr(); server.Forward == ipvs.Masq && isDirector(a) {
			d.directors = append(d.directors, a)
			if isLocal(a) {
				d.ownServer = a
			}
		}
	}
}
