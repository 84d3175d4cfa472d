package fsm

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// extendsVIPs reports whether the document form of v, which may be nil, has a field of levelExtended.
func extendsVIPs(v *ipvs.VIPs) bool {
	return v != nil && slices.ContainsFunc(v.List, func(v ipvs.VIP) bool {
		return v != ipvs.VIP{Prefix: v.Prefix, Network: v.Network}
	})
}
