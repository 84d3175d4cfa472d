package why

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// maxDNAT is the number of DNAT rules that one answer names.
const maxDNAT = 3

// judgeFirewall lists a cause for each kind of packet that the director's firewall drops for certain.
func (d diagnosis) judgeFirewall(f *findings, kinds ...firewall.Kind) {
	for _, kind := range kinds {
		list := slices.DeleteFunc(slices.Clone(d.firewall), func(one firewall.Finding) bool { return one.Kind != kind || one.Cause != firewall.Drops })
		if len(list) > 0 {
			message := shorten.AndMore("on "+d.node+", "+list[0].Message, len(list))
			f.Causes = append(f.Causes, api.Cause{Code: api.CauseFirewall, Message: message, Remedy: "if all clients should pass, then on each director, " + list[0].Remedy})
		}
	}
}

// judgeDNAT names the host's DNAT rules. One is a cause if the client's connections look as that rule would leave them.
func (d diagnosis) judgeDNAT(f *findings) {
	halfOpen := slices.ContainsFunc(d.flows, func(one flow) bool { return one.states["SYN_RECV"] > 0 })
	fits := map[firewall.Kind]bool{firewall.Opening: len(d.flows) == 0 && !d.partial, firewall.Replies: halfOpen}
	for _, one := range d.dnat[:min(len(d.dnat), maxDNAT)] {
		refuses := one.Server.IsValid() // for certain, so it needs no sign
		if fits[one.Kind] || refuses {
			f.Causes = append(f.Causes, api.Cause{Code: api.CauseFirewall, Message: "on " + d.node + ", " + one.Message, Remedy: one.Remedy})
		} else {
			f.fact("on %s, %s", d.node, one.Message)
		}
	}
}

// doubt names the rules that may drop packets which are missing.
func (d diagnosis) doubt(f *findings, kind firewall.Kind, server netip.AddrPort) {
	for _, one := range d.firewall {
		if one.Kind == kind && one.Cause != firewall.Drops && (one.Server == server || !one.Server.IsValid()) {
			f.fact("on %s, %s", d.node, one.Message)
			f.Unexamined = addText(f.Unexamined, "whether the firewall of "+d.node+" lets the packets pass")
		}
	}
}

// dropped reports whether the firewall keeps connections to a real server from being established.
func (d diagnosis) dropped(server netip.AddrPort) bool {
	// Only this director's rules are known, but the other servers probably publish their ports in the same way.
	refuses := slices.ContainsFunc(d.dnat, func(one firewall.Finding) bool { return one.Server.IsValid() })
	return refuses || slices.ContainsFunc(d.firewall, func(one firewall.Finding) bool {
		return one.Cause == firewall.Drops && (one.Kind == firewall.Later || one.Kind == firewall.Replies && one.Server == server)
	})
}
