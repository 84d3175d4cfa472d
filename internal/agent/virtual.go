package agent

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// isVirtual returns a function that reports whether an address is a VIP of the current table. Each probe
// may call it, so it lists the VIPs only when they have changed.
func isVirtual(current func() ipvs.Table) func(netip.Addr) bool {
	var mu sync.Mutex
	var listed ipvs.Table
	var vips []ipvs.VIP
	return func(a netip.Addr) bool {
		mu.Lock()
		defer mu.Unlock()
		if t := current(); !t.SameVIPs(listed) {
			listed, vips = t, t.OwnedVIPs()
		}
		return slices.ContainsFunc(vips, func(v ipvs.VIP) bool { return v.Prefix.Addr() == a })
	}
}
