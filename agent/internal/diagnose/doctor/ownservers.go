package doctor

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/internal/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// masqOnDirector judges the services with plain masq on a member. No probe shows their fault: a standby answers a VIP,
// which stands for the client, through the owner.
func (e *exam) masqOnDirector(address netip.Addr, local bool, uses []use) (l findings) {
	var directors []netip.Addr
	for _, m := range e.members {
		if a, err := netip.ParseAddrPort(m.Address); err == nil && m.Role != string(configs.Witness) {
			directors = append(directors, a.Addr())
		}
	}
	if len(directors) < 2 || address.IsLoopback() || !local && !slices.Contains(directors, address) {
		return nil
	}
	tracks, _ := host.Sysctl("net/ipv4/vs/conntrack")
	for _, u := range uses {
		switch c, _ := impact.OnDirector(u.service); {
		case u.Forward != ipvs.Masq || !u.service.SNAT.IsZero() || u.Weight == 0:
		case tracks == "1" && !e.table.UsesSNAT(): // with snat, the agent sets it
			l.beyond(u.Addr.String(), "it is a director, so masq works only if your own rules rewrite source addresses", c.Remedy)
		default:
			l.add(fault.ServerSetup, u.Addr.String(), "in %s, %s", u.service.Key, c.Effect).Remedy = c.Remedy
		}
	}
	return l
}
