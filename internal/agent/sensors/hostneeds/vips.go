package hostneeds

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/needs"
)

// routedKinds are those of the interfaces without ARP that people choose for an address that is reached by routes.
var routedKinds = []string{"dummy", "vrf", "ipvlan"}

// announcement looks for VIPs on an interface without ARP whose neighbours find them by ARP or neighbour discovery.
func (l *look) announcement(n needs.Need) needs.Result {
	link := l.vipLink(n.Name)
	if !link.NoARP || l.Config.VIP.Attach.On() {
		return met
	}

	var found []needs.Result
	for _, v := range n.VIPs {
		if r := l.announces(link, v); r.Missing() {
			found = append(found, r)
		}
	}
	if len(found) == 0 {
		return met
	}

	r := found[max(slices.IndexFunc(found, func(r needs.Result) bool { return r.State == needs.Lacking }), 0)]
	r.More = len(found) - 1

	// A hook may send the announcements, which leaves no trace here. A single director has no move to announce.
	if len(l.hooksFor(n)) > 0 {
		r = leftToHook(r)
	} else if len(l.Others) == 0 {
		r.State = needs.Noted
	}
	return r
}

// announces judges one VIP on link, which has no ARP.
func (l *look) announces(link host.Link, v netip.Prefix) needs.Result {
	a := v.Addr()
	forRoutes := link.Flags&net.FlagLoopback != 0 || slices.Contains(routedKinds, link.Kind)
	r := needs.Result{State: needs.Lacking, Code: fault.VIPUnannounced, Object: "vip " + a.String(), Address: a, Interface: link.Name}

	for _, lan := range l.neighbourLinks(a) {
		switch {
		case !lan.NoARP:
			r.Message = fmt.Sprintf("is in the subnet of %s, but %s cannot announce it, so neighbours keep sending to the former owner after a move", lan.Name, link.Name)
			r.Remedy = fmt.Sprintf("name %s instead of %s under vip in each director's configuration, and restart the agents", lan.Name, link.Name)
			if forRoutes && v.IsSingleIP() {
				r.State = needs.Noted
				r.Remedy = "unless all clients reach it by a route, " + r.Remedy
			}
			return r
		case lan.Index == link.Index && link.Ethernet && !forRoutes && link.Flags&net.FlagPointToPoint == 0:
			r.Message = fmt.Sprintf("cannot be announced, because ARP is off on %s", link.Name)
			r.Remedy = "run there: ip link set " + link.Name + " arp on"
			return r
		}
	}
	return met
}

// remoteClient stands for the clients behind the default route. No packet is sent to it.
var remoteClient = netip.MustParseAddr("203.0.113.201")

// maxTried is the number of VIPs of one interface for which the kernel is asked about remoteClient.
const maxTried = 64

// rpFilter returns the mode that the kernel uses for an interface: 0 is off, 1 strict and 2 loose.
func (l *look) rpFilter(link host.Link) string {
	return max(l.sysctl("net/ipv4/conf/"+link.Name+"/rp_filter"), l.sysctl("net/ipv4/conf/all/rp_filter"))
}

// reversePath looks whether rp_filter drops the packets of remote clients. That is a note, because a VIP may have only
// clients in its own subnet.
func (l *look) reversePath(n needs.Need) needs.Result {
	link := l.vipLink(n.Name)
	strict := l.rpFilter(link) == "1"
	if link.Name == "" || link.NoARP || !strict { // without ARP, the packets arrive on another interface
		return met
	}

	uplink := l.link(l.route(remoteClient).Index)
	if uplink.Name == "" || uplink.Index == link.Index {
		return met
	}

	for _, v := range n.VIPs[:min(len(n.VIPs), maxTried)] {
		a := v.Addr()
		r := needs.Result{State: needs.Noted, Code: fault.Sysctl, Object: "rp_filter of " + link.Name, Address: a, Interface: link.Name}

		var err error
		refused := !n.Routed
		if l.route(a).Local {
			refused, err = l.Host.RefusesSource(remoteClient, a, link.Index)
		} else if n.Routed {
			err = fmt.Errorf("only the director that has %s has its routes", a)
		}

		switch {
		case err != nil:
			r.State = needs.Unknown
			r.Message = "it is strict, and " + err.Error()
			return r
		case refused:
			r.Message = fmt.Sprintf("it is strict, so clients behind the default route cannot reach %s: replies would leave through %s", a, uplink.Name)
			r.Remedy = "for such clients, route the VIP's replies through " + link.Name + " (docs/reference/routes.md#a-second-uplink), or run on each director: sysctl -w net/ipv4/conf/" + link.Name + "/rp_filter=2"
			return r
		}
	}
	return met
}
