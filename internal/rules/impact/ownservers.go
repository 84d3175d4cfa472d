package impact

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// OnDirector returns what speaks against a server of s with masq on one of several directors, if anything does.
func OnDirector(s *ipvs.Service) (Conflict, bool) {
	if !s.SNAT.IsZero() { // IPVS refuses to deliver a synced connection with masq to its own host
		return Conflict{
			DirectorServer, "a real server is a director, so a move resets the TCP sessions to the servers on the former and on the next owner",
			"to keep them, use droute without snat", false,
		}, s.Key.Has(ipvs.TCP)
	}
	remedy := "use droute, because snat is not possible for this service"
	if allowsSNAT(s) {
		remedy = "give the service snat (--snat, or snat: auto), or use droute"
	}
	return Conflict{DirectorServer, "a real server with masq is a director, so while that is a standby, its replies bypass the owner, and its clients time out, unless your own rules rewrite the source", remedy, false}, true
}

// allowsSNAT reports whether the key and the flags of s go with source NAT.
func allowsSNAT(s *ipvs.Service) bool {
	return (s.Key.Port != 0 || s.Key.IsList()) && s.Key.Protocol != ipvs.SCTP && s.Flags&ipvs.OnePacket == 0
}

// IsVIP reports whether a is a VIP of t. Such a server is on its owner, and is no director's own address.
func IsVIP(t ipvs.Table, a netip.Addr) bool {
	_, found := find(t.AllVIPs(), a)
	return found
}

// balancedTwice is the conflict of a service without a VIP. Only for a VIP does the agent keep a standby's IPVS from choosing
// a server again for the packets that the owner has sent to it.
var balancedTwice = Conflict{
	DirectorServer, "a real server is a director, and the service's address is no VIP, so both directors balance the same packets, and clients can time out",
	"add the address to vips", false,
}

// OfDirectors warns of the servers that a change puts on directors, if they have masq or their service has no VIP.
func OfDirectors(old, next ipvs.Table, isDirector func(netip.Addr) bool) []api.Warning {
	getsUnchanged := func(d ipvs.Destination) bool { return d.Forward != ipvs.Masq && isDirector(d.Addr.Addr()) }
	isBalancedTwice := func(s *ipvs.Service, vips []ipvs.VIP) bool {
		if s == nil || s.Key.FWMark != 0 {
			return false
		}
		_, isVIP := find(vips, s.Key.Addr)
		return !isVIP && slices.ContainsFunc(s.Destinations, getsUnchanged)
	}

	var w warnings
	oldVIPs, nextVIPs := old.AllVIPs(), next.AllVIPs()
	for have, want := range ipvs.Unshared(old, next) {
		if isBalancedTwice(want, nextVIPs) && !isBalancedTwice(have, oldVIPs) {
			w.add(want.Key, balancedTwice.warning())
		}

		if slices.ContainsFunc(newMasq(have, want), func(d ipvs.Destination) bool { return isDirector(d.Addr.Addr()) }) {
			if c, ok := OnDirector(want); ok {
				w.add(want.Key, c.warning())
			}
		}
	}
	return w.list("service")
}
