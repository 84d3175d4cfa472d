package firewall

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/diagnose/firewall/ruleset"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Translations names the host's own DNAT rules in front of a service with snat. A finding of the kind Opening is a rule
// that may take a client's packets to the asked port. One of the kind Replies may lead other packets to that port.
func (w *Watcher) Translations(client netip.Addr, asked ipvs.ServiceKey) (found []Finding) {
	table := w.cfg.Table()
	if !table.UsesSNAT() || asked.FWMark != 0 || client.Is6() != asked.Addr.Is6() {
		return nil
	}
	h, err := w.read()
	if err != nil { // Examine reports that
		return nil
	}
	protocol, at := asked.Protocols()[0], netip.AddrPortFrom(asked.Addr, asked.PortRanges()[0].First)
	hasSNAT := func(s *ipvs.Service) bool { return s != nil && !s.SNAT.IsZero() }
	service, named := table.ServiceFor(protocol, at), map[ruleset.Place]bool{}
	link, _ := h.complete().route(client)
	// A rule can change the address, the port or both, so each of them is also tried as unknown.
	for _, sent := range []netip.AddrPort{at, netip.AddrPortFrom(at.Addr(), 0), netip.AddrPortFrom(netip.Addr{}, at.Port()), {}} {
		for _, t := range h.rules.Translations(ruleset.Packet{
			IPv6: client.Is6(), Protocol: uint8(protocol), From: client, To: sent.Addr(), ToPort: sent.Port(), Flags: ruleset.SYN, State: ruleset.New, In: link,
		}) {
			reached := table.ServiceFor(protocol, netip.AddrPortFrom(cmp.Or(t.To, sent.Addr()), cmp.Or(t.Port, sent.Port())))
			f := Finding{Kind: either(sent == at, Opening, Replies)}
			switch leadsToAsked := sent != at && reached == service; {
			case named[t.Place]:
				continue
			case sent == at && hasSNAT(service):
				f.Message = fmt.Sprintf("a DNAT rule (%s) may take new connections before %s gets them", t.Place, service.Key)
				f.Remedy = "remove the rule on each director, or keep it from matching " + at.String()
			case hasSNAT(reached) && (sent == at || leadsToAsked):
				f.Message = fmt.Sprintf("a DNAT rule (%s) may lead connections to %s; snat leaves those alone, so the servers may answer past the director", t.Place, reached.Key)
				f.Remedy = "remove the rule on each director, and add a service with snat for the address and port that the clients use"
			default:
				continue
			}
			named[t.Place], found = true, append(found, f)
		}
	}
	return found
}
