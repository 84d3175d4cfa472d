package vip

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/vip/internal/fib"
)

// attachment is a route or a rule of a VIP.
type attachment struct {
	fib.Entry
	vip Address // without subnet
}

func (a attachment) fault(reason string) fault.Fault {
	return a.vip.fault(fault.VIPRouting, a.String()+": "+reason)
}

// planRouting returns the routes and rules that this host accepts, and why it refuses the others. Routes come
// before the rules that lead to them.
func planRouting(h host.Snapshot, all []Address, allow []netip.Prefix) (accepted []attachment, refused []fault.Fault) {
	var rules []attachment
	for _, v := range all {
		l := h.Links[v.Interface]
		if !l.Up { // the kernel keeps no routes there, and the interface has a fault
			continue
		}
		for _, r := range v.Routes.Items() {
			a := attachment{fib.Entry{Via: r.Via, Source: r.Source, Link: l.Index}, v.withoutSubnet()}
			a.To, a.Table, a.Rank = r.Key(v.Addr())
			if reason := routeObstacle(h, v, a.Entry, allow); reason != "" {
				refused = append(refused, a.fault(reason))
			} else {
				accepted = append(accepted, a)
			}
		}
		for _, r := range v.Rules.Items() {
			a := attachment{fib.Entry{Rule: true, Mark: r.FWMark, Table: r.Table}, v.withoutSubnet()}
			a.From, a.To, a.Rank = r.Key(v.Addr())
			rules = append(rules, a)
		}
	}
	return append(accepted, rules...), refused
}

// routeObstacle returns why this host must not have a route of v, or "".
func routeObstacle(h host.Snapshot, v Address, route fib.Entry, allow []netip.Prefix) string {
	hops, what := route.To, "without via, the destination"
	if route.Via.IsValid() {
		hops, what = netip.PrefixFrom(route.Via, route.Via.BitLen()), "the next hop"
	}
	covers := func(p netip.Prefix) bool { return p.Bits() <= hops.Bits() && p.Contains(hops.Addr()) }
	l, linkLocal := h.Links[v.Interface], hops.Addr().IsLinkLocalUnicast()
	switch {
	case slices.ContainsFunc(h.Addresses, func(own host.Address) bool {
		return own.Prefix.Addr() == route.Via && (!linkLocal || own.Index == l.Index)
	}):
		return "the next hop is an address of this host: name a router"
	case covers(v.Prefix), covers(subnetOf(h, l, v.Addr())):
		return ""
	case !slices.ContainsFunc(allow, covers):
		return what + " must be in the subnet of the VIP, or in vip.allow in the configuration of this node"
	case linkLocal, covers(subnetOf(h, l, hops.Addr())):
		return ""
	}
	for _, own := range h.Addresses {
		if covers(own.Prefix) {
			return fmt.Sprintf("%s is in %s, a subnet of another interface: give the route to a VIP on that interface", what, own.Prefix.Masked())
		}
	}
	return ""
}
