package track

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// firstRandomPort is the lowest port that Linux chooses for a program which asks for none.
const firstRandomPort = 32768

// An Audience says who the clients of the tracked programs are.
type Audience struct {
	VIPs []netip.Addr
	// Used has the TCP ports of the VIPs on which programs have had clients.
	Used []netip.AddrPort
	// Measured means that this host would have seen the TCP clients of any other port.
	Measured bool
}

// needs reports whether clients would miss a socket. If they cannot be seen, it counts only if the VIPs have no other
// known purpose, and its port was not chosen at random.
func (a Audience) needs(p port, s host.Socket) bool {
	tcp := s.Protocol == unix.IPPROTO_TCP
	if len(a.Used) == 0 {
		return !(tcp && a.Measured) && s.Local.Port() < firstRandomPort
	}
	return tcp && slices.ContainsFunc(a.Used, func(at netip.AddrPort) bool { return at.Port() == s.Local.Port() && p.accepts(at.Addr()) })
}

// needed returns those of ports that clients would miss, each with such a socket.
func (a Audience) needed(ports []port) (list []port) {
	for _, p := range ports {
		if i := slices.IndexFunc(p.all, func(s host.Socket) bool { return a.needs(p, s) }); i >= 0 {
			p.socket = p.all[i]
			list = append(list, p)
		}
	}
	return list
}
