package natrules

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Untracked reports whether the rules keep conntrack away from s, in a table that uses SNAT. Services with masq stay
// tracked: the operator may translate their source too.
func Untracked(s *ipvs.Service) bool {
	return s.Key.FWMark == 0 && s.SNAT.IsZero() && len(s.Destinations) > 0 &&
		!slices.ContainsFunc(s.Destinations, func(d ipvs.Destination) bool { return d.Forward == ipvs.Masq })
}
