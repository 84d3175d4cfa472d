package why

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// way is what the kernel's routes do with a client's packets, and with the replies.
type way struct {
	refused bool   // for their source, on the VIP's interface
	back    string // the interface of the replies; "": there is no route
	err     error  // why refused is unknown
}

// readWay asks the kernel. link is the interface of the VIP, or "" if packets may arrive on any.
func readWay(client netip.Addr, key ipvs.ServiceKey, link string) *way {
	if key.FWMark != 0 || client.Is4() != key.Addr.Is4() || !host.IsLocal(key.Addr) || host.IsLocal(client) {
		return nil
	}
	w := &way{}
	if r, err := host.RouteOf(host.Packet{To: client, From: key.Addr}); err == nil {
		back, _ := host.LinkAt(r.Index)
		w.back = cmp.Or(back.Name, "another interface")
	}
	if link != "" && client.Is4() {
		var in host.Link
		if in, w.err = host.LinkNamed(link); w.err == nil {
			w.refused, w.err = host.RefusesSource(client, key.Addr, in.Index)
		}
	}
	return w
}

// judgeWay explains what keeps the client's packets from the director's service or program, and the replies from the
// client. s is nil for a program.
func (d diagnosis) judgeWay(f *findings, s *ipvs.Service) {
	for _, one := range d.faults {
		if d.keepsOut(one, s) {
			f.cause(api.CauseDirector, "on "+d.node+", "+one.Cause(), cmp.Or(one.Remedy, seeStatus))
		}
	}
	w := d.way
	if w == nil {
		return
	}
	replies := s == nil || slices.ContainsFunc(s.Destinations, func(one ipvs.Destination) bool { return one.Forward == ipvs.Masq })
	switch {
	case w.back == "" && (replies || w.refused):
		f.cause(api.CauseRoute, fmt.Sprintf("%s has no route from %s to %s", d.node, d.key.Addr, d.client),
			"add a route to the client on each director, or give the VIP a route: see docs/reference/routes.md")
	case len(d.flows) > 0: // the packets have found a way
	case w.refused:
		f.cause(api.CauseRoute,
			fmt.Sprintf("%s drops the packets of %s that arrive on %s: rp_filter is strict there, and replies would leave through %s", d.node, d.client, d.address.link, w.back),
			fmt.Sprintf("route the VIP's replies through %s (docs/reference/routes.md#a-second-uplink), or run on each director: sysctl -w net/ipv4/conf/%[1]s/rp_filter=2", d.address.link))
	case w.err != nil:
		f.unexamined("whether the routes of %s accept the client's packets: %v", d.node, w.err)
	}
}

// keepsOut reports whether a fault of the director may keep clients from the address. s is nil for a program.
func (d diagnosis) keepsOut(f api.Fault, s *ipvs.Service) bool {
	switch {
	case f.Blocks: // see judgeAddress
		return false
	case f.More == 0 && f.Address.IsValid() && f.Address != d.key.Addr:
		return false
	}
	switch fault.Code(f.Code) {
	case fault.VIPIsolated, fault.VIPLink:
		return d.address.managed && (f.Interface == "" || f.Interface == d.address.link)
	case fault.Attach, fault.Attaching, fault.VIPRouting:
		return d.address.managed
	case fault.Tracked: // a service does not depend on the director's programs
		return f.Severity != api.Note && (s == nil || len(d.flows) == 0)
	}
	return false
}
