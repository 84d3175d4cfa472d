package bpffence

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// maxMarkLookups bounds the VIPs and the marks that deliveredByMark tries, each.
const maxMarkLookups = 16

// deliveredByMark returns an error if a policy rule makes this host take marked packets for a VIP that it does not
// have, as for TPROXY. The BPF fence runs before the mark is set, and would take them for packets that the host routes.
func deliveredByMark(r host.Reader, vips []netip.Addr) error {
	isLocal := func(a netip.Addr, mark uint32) bool {
		route, _ := r.RouteOf(host.Packet{To: a, Mark: mark})
		return route.Local
	}
	marks := r.Marks()
	for _, mark := range marks[:min(len(marks), maxMarkLookups)] {
		for _, a := range vips {
			// The owner may add or remove the address between two lookups.
			if !isLocal(a, 0) && isLocal(a, mark) && !isLocal(a, 0) {
				return fmt.Errorf("a policy rule delivers packets for %s with the mark %#x to this host", a, mark)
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
