package doctor

import (
	"fmt"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/host"
)

// remoteClient stands for the clients behind the default route. No packet is sent to it.
var remoteClient = netip.MustParseAddr("203.0.113.201")

// reversePaths finds the VIP interfaces on which rp_filter drops the packets of remote clients. That is a note,
// because a VIP may have only clients in its own subnet.
func (e *exam) reversePaths() (l findings) {
	if e.cfg == nil {
		return nil
	}
	route, err := host.RouteOf(host.Packet{To: remoteClient})
	if err != nil {
		return nil // no remote clients
	}
	uplink, _ := host.LinkAt(route.Index)
	seen := map[string]bool{}
	for _, v := range e.table.OwnedVIPs() {
		name, a := e.cfg.VIP.Interface, v.Prefix.Addr()
		if v.Network != "" {
			name = e.cfg.VIP.Networks[v.Network]
		}
		if !a.Is4() || seen[name] {
			continue
		}
		link, err := host.LinkNamed(name)
		if err != nil || link.Index == route.Index || !host.StrictReversePath(link.Name) {
			seen[name] = true
			continue
		}
		refused := v.Rules.IsZero() && v.Routes.IsZero()
		if host.IsLocal(a) {
			refused, err = host.RefusesSource(remoteClient, a, link.Index)
		} else if !refused {
			err = fmt.Errorf("only the director that has %s has its routes", a)
		}
		switch object := "rp_filter of " + name; {
		case err != nil:
			l.beyond(object, "it is strict, and "+err.Error(), e.runOnOwner(a))
		case refused:
			f := l.add(fault.Sysctl, object, "it is strict, so clients behind the default route cannot reach %s: replies would leave through %s", a, uplink.Name)
			f.Severity, f.Interface, f.Address = api.Note, name, a
			f.Remedy = "for such clients, route the VIP's replies through " + name + " (docs/reference/routes.md#a-second-uplink), or run on each director: sysctl -w net/ipv4/conf/" + link.Name + "/rp_filter=2"
		default:
			continue
		}
		seen[name] = true
	}
	return l
}
