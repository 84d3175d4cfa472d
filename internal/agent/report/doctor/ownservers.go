package doctor

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// masqOnDirector notes the services with plain masq on a member. They may work, and no probe can tell: a standby answers
// a VIP, which stands for the client, through the owner.
func (e *exam) masqOnDirector(address netip.Addr, local bool, uses []use) (l findings) {
	var directors []netip.Addr
	for _, m := range e.members {
		if a, err := netip.ParseAddrPort(m.Address); err == nil && m.Role != string(configs.Witness) {
			directors = append(directors, a.Addr())
		}
	}
	if len(directors) < 2 || address.IsLoopback() || !local && !slices.Contains(directors, address) || impact.IsVIP(*e.table, address) {
		return nil
	}
	for _, u := range uses {
		if c, _ := impact.OnDirector(u.service); u.Forward == ipvs.Masq && u.service.SNAT.IsZero() && u.Weight > 0 {
			l.beyond(u.Addr.String(), "in "+u.service.Key.String()+", "+c.Effect, c.Remedy)
		}
	}
	return l
}
