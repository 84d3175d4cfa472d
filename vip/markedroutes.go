package vip

import (
	"fmt"
	"net/netip"
	"slices"

	vlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// maxMarkLookups bounds the VIPs and the marks that deliveredByMark tries, each.
const maxMarkLookups = 16

// deliveredByMark returns an error if a policy rule makes this host take marked packets for a VIP that it does not
// have, as for TPROXY. The BPF fence runs before the mark is set, and would take them for packets that the host routes.
func deliveredByMark(h *vlink.Handle, vips []netip.Addr) error {
	rules, _ := h.RuleList(vlink.FAMILY_ALL) // fails without policy routing
	rules = slices.DeleteFunc(rules, func(r vlink.Rule) bool { return r.Mark == 0 })
	isLocal := func(a netip.Addr, mark uint32) bool {
		routes, err := h.RouteGetWithOptions(a.AsSlice(), &vlink.RouteGetOptions{Mark: mark})
		return err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL
	}
	for _, r := range rules[:min(len(rules), maxMarkLookups)] {
		for _, a := range vips {
			// The owner may add or remove the address between two lookups.
			if !isLocal(a, 0) && isLocal(a, r.Mark) && !isLocal(a, 0) {
				return fmt.Errorf("a policy rule delivers packets for %s with the mark %#x to this host", a, r.Mark)
			}
		}
	}
	return nil
}

// sample returns at most maxMarkLookups addresses, of both families.
func sample(sorted []netip.Addr) []netip.Addr {
	if len(sorted) <= maxMarkLookups {
		return sorted
	}
	return slices.Concat(sorted[:maxMarkLookups/2], sorted[len(sorted)-maxMarkLookups/2:])
}
