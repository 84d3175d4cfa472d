package vip

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/fib"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// routeWriter changes the routes and rules of the VIPs. See fib.Conn for the methods.
type routeWriter interface {
	Own() ([]fib.Entry, error)
	Add(fib.Entry) error
	Remove(fib.Entry) error
}

// routing is the state of the routes and rules of the VIPs. It belongs to Keeper.Run.
type routing struct {
	accepted  []attachment       // as of the last scan
	installed map[fib.Entry]bool // nil: unknown, as after a crash
	err       error              // of the last attempt
}

// route gives the host the routes and rules of the VIPs that it holds, and removes the others.
func (k *Keeper) route() {
	var want []fib.Entry
	for _, a := range k.routing.accepted {
		_, hasSource := k.held[a.Source]
		if k.held[a.vip.Addr()] == a.vip && (hasSource || !a.Source.IsValid()) {
			want = append(want, a.Entry)
		}
	}
	r, before := &k.routing, k.routing.installed
	if len(want) == 0 && before != nil && len(before) == 0 && r.err == nil {
		return
	}
	var installed map[fib.Entry]bool
	var added []fib.Entry
	var err error
	k.runBlocking(func() { installed, added, err = convergeRoutes(k.routeWriter, want) })
	r.installed, r.err = installed, err
	if lost := slices.DeleteFunc(added, func(e fib.Entry) bool { return !before[e] }); len(lost) > 0 {
		k.log.Warn("routes or rules of VIPs were missing; restored", "count", len(lost), "first", lost[0].String())
	}
}

// convergeRoutes makes want, which may have duplicates, the only routes and rules of ipvs-ha. It returns
// those that the host has now, and those that it had to add.
func convergeRoutes(w routeWriter, want []fib.Entry) (installed map[fib.Entry]bool, added []fib.Entry, err error) {
	wanted := setOf(want)
	var errs []error
	// Read again after removals: the kernel may have taken a similar rule. Each pass leaves fewer.
	for removed, passes := true, len(want)+2; removed && passes > 0; passes-- {
		own, err := w.Own()
		if err != nil {
			return nil, nil, err
		}
		installed, removed, errs = setOf(own), false, nil
		for _, e := range own {
			if wanted[e] {
				continue
			}
			if err := w.Remove(e); err != nil {
				errs = append(errs, fmt.Errorf("remove the %s: %w", e, err))
			} else {
				removed = true
			}
		}
	}
	for _, e := range want {
		if installed[e] {
			continue
		}
		if err := w.Add(e); err == nil {
			installed[e], added = true, append(added, e)
		} else if !errors.Is(err, os.ErrExist) { // conflicts reports that
			errs = append(errs, fmt.Errorf("add the %s: %w", e, err))
		}
	}
	return installed, added, fault.OneLine(errs)
}

func setOf(entries []fib.Entry) map[fib.Entry]bool {
	set := make(map[fib.Entry]bool, len(entries))
	for _, e := range entries {
		set[e] = true
	}
	return set
}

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
