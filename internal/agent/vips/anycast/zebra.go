package anycast

import (
	"net/netip"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// A served address is also on a base interface, Reserve or Hidden. BIRD sees both copies. FRR's zebra chooses one: it must
// choose the served copy, and the base when that expires, without help from the agent.
//
//   - FRR 8 chooses the lowest metric. But when any copy goes, 8.4.4 forgets the newest. So the served copy is added last.
//   - FRR 10 has a local route beside the connected route of each copy. It compares metrics only between neighbours of one
//     type in its list, and so chooses the oldest copy. So the base must have no local route, or seem newer.
//
// For IPv4, the base follows a marker: another address, whose peer it is. Zebra makes routes only for the first address of
// an interface that leads to a prefix, and the marker's local route is elsewhere.
//
// For IPv6, zebra never forgets an address with a peer. Instead, each round sets and clears the base's flag noprefixroute,
// which Linux cannot do for IPv4. FRR 10 takes that for a new address, while FRR 8 and BIRD ignore it.

const (
	// lifetime is that of a served address. A dead agent syncs no connections, so its host must leave the route soon.
	lifetime = 5 * time.Second
	// lastResort is the metric of the other addresses.
	lastResort = 1000
)

// marker is in the part of the link-local network that no host chooses by itself (RFC 3927).
var marker = netip.AddrFrom4([4]byte{169, 254, 255, 86})

// serving returns the steps that serve an address, or go on serving it, after those that give it a base.
func serving(h hostState, base, served place) []step {
	renew := step{served, true}
	switch {
	case h.bare[base]: // An older release has left it. The served copy keeps the route and the packets meanwhile.
		return []step{renew, {base, false}, {base, true}, {served, false}, renew}
	case served.addr.Is4():
		return []step{renew}
	case h.places[base] && h.places[served]:
		return []step{renew, {base, true}}
	}
	return []step{renew, renew, {base, true}} // Linux reports a new IPv6 address later, but a renewed one at once
}

type change = netlink.Message

// adding returns the changes that add or renew p, whose interface has this index.
func adding(p place, index int) []change {
	a := addressOf(p, index)
	switch {
	case p.on == Serve:
		return []change{a.Renew()}
	case p.addr.Is4():
		return []change{markerOf(a).Renew(), localRoute(unix.RTM_NEWROUTE, netlink.Create, a), a.Renew()}
	}
	flagged := a
	flagged.Flags = unix.IFA_F_NOPREFIXROUTE
	return []change{flagged.Renew(), a.Renew()}
}

// removing returns the changes that undo those of adding.
func removing(p place, index int) []change {
	a := addressOf(p, index)
	if p.on == Serve || p.addr.Is6() {
		return []change{a.Remove()}
	}
	return []change{a.Remove(), localRoute(unix.RTM_DELROUTE, 0, a), markerOf(a).Remove()}
}

func addressOf(p place, index int) host.Address {
	a := host.Address{Prefix: netip.PrefixFrom(p.addr, p.addr.BitLen()), Index: index, Lifetime: host.Forever, Metric: lastResort}
	if p.on == Serve {
		a.Lifetime, a.Metric = lifetime, 0
	}
	return a
}

func markerOf(a host.Address) host.Address {
	a.Prefix, a.Peer = netip.PrefixFrom(marker, 32), a.Prefix.Addr()
	return a
}

// localRoute precedes the kernel's own route to a, which would give this host's clients the marker as their source.
func localRoute(kind netlink.HeaderType, flags netlink.HeaderFlags, a host.Address) change {
	return host.LinkRoute{
		To: netip.PrefixFrom(a.Prefix.Addr(), 32), Index: a.Index,
		Table: unix.RT_TABLE_LOCAL, Protocol: unix.RTPROT_BOOT, Scope: unix.RT_SCOPE_HOST, Type: unix.RTN_LOCAL,
	}.Request(kind, flags, nil)
}
