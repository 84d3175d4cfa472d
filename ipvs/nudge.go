package ipvs

import "net/netip"

// NudgeAddress is the address of an internal TCP service. A master daemon holds its records back until they
// fill a message, and the agent fills the message with connections to this service. As the broadcast address of the
// loopback network it belongs to no user's service, and no packet to it gets an ICMP error.
var NudgeAddress = netip.MustParseAddrPort("127.255.255.255:9")

// The kernel forwards no packet from a loopback address to another host, so those to this service end inside IPVS,
// before any firewall sees them. The destination is the dummy address of RFC 7600.
var nudgeService = &Service{
	Key: ServiceAt(TCP, NudgeAddress), Scheduler: "rr", NoVIP: true,
	Destinations: []Destination{{Addr: netip.MustParseAddrPort("192.0.0.8:9"), Forward: DRoute, Weight: 1}},
}

// Nudged reports whether directors nudge their master daemons: t has services, and prompt sync is on.
func (t Table) Nudged() bool { return t.Len() > 0 && !t.sync.Disabled && !t.sync.NoPrompt }

// WithNudgeService returns t with the service of NudgeAddress, if t is nudged.
func (t Table) WithNudgeService() Table {
	if !t.Nudged() {
		return t
	}
	next := t.withServices([]touched{{t.Service(nudgeService.Key), nudgeService}})
	next.hosts = t.hosts // the VIPs stay the same
	return next
}
