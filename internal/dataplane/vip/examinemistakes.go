package vip

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/fib"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// This file finds settings that a host accepts, but that are probably mistakes.

// mainPriority is that of the kernel's rule for the main table.
const mainPriority = 32766

// oddSubnet returns why v does not fit the subnets of this host, or "".
func oddSubnet(h host.Snapshot, v Address) string {
	const effect = "the active director will look for all its addresses on the link, not behind a router"
	l, subnet := h.Links[v.Interface], v.Prefix.Masked()
	own := subnetOf(h, l, v.Addr())
	if own.IsValid() && !l.NoARP {
		as := ipvs.VIPs{Listed: true, List: []ipvs.VIP{{Prefix: netip.PrefixFrom(v.Addr(), own.Bits())}}}
		if as.Validate() != nil {
			return fmt.Sprintf("this is the network or broadcast address of %s, which neighbours may not reach", own)
		}
	}
	switch {
	case own.IsValid() && subnet.Bits() < own.Bits():
		return fmt.Sprintf("%s is wider than %s, the subnet of %s: %s", subnet, own, v.Interface, effect)
	case !own.IsValid() && subnet.Bits() < v.Addr().BitLen()/4:
		return fmt.Sprintf("%s is very wide: %s", subnet, effect)
	}
	return ""
}

// peerPaths holds the route of the main table by which this host reaches each other node.
type peerPaths map[netip.Addr]fib.Entry

func (p peerPaths) note(e fib.Entry, peers []netip.Addr) {
	for _, peer := range peers {
		if leadsTo(e, ipvs.MainTable, peer) && outranks(e, p[peer]) {
			p[peer] = e
		}
	}
}

func leadsTo(e fib.Entry, table uint32, a netip.Addr) bool {
	return !e.Rule && e.Table == table && e.To.Contains(a)
}

// outranks reports whether the kernel prefers the route e to other, which may be zero.
func outranks(e, other fib.Entry) bool {
	return cmp.Or(cmp.Compare(e.To.Bits(), other.To.Bits()), cmp.Compare(other.Rank, e.Rank)) > 0
}

// diverted returns the entries that would send this node's packets to another node by a new path. A director that is
// cut off in this way loses the lease, and so does each of its successors.
func (p peerPaths) diverted(entries []attachment, q Inquiry) (faults []fault.Fault) {
	for _, peer := range q.Peers {
		now, known := p[peer]
		if !known {
			continue
		}
		best := func(table uint32) (route attachment) {
			for _, a := range entries {
				if leadsTo(a.Entry, table, peer) && outranks(a.Entry, route.Entry) {
					route = a
				}
			}
			return route
		}
		differs := func(route attachment) bool {
			return route.To.IsValid() && (route.Link != now.Link || route.Via != now.Via)
		}
		reason := "it would also apply to the cluster's packets to " + peer.String()
		if route := best(ipvs.MainTable); differs(route) && outranks(route.Entry, now) {
			faults = append(faults, route.fault(reason))
		}
		for _, a := range entries {
			if a.Rule && a.Mark == 0 && a.Rank < mainPriority && a.Table != ipvs.MainTable && a.From.Contains(q.Self) && a.To.Contains(peer) {
				if route := best(a.Table); differs(route) {
					faults = append(faults, route.fault(reason), a.fault(reason))
				}
			}
		}
	}
	return faults
}
