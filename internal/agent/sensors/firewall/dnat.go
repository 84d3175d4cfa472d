package firewall

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall/ruleset"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/natsets"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxTriedPorts is the width of a range whose ports are all tried. Of a wider one, only the ends are.
const maxTriedPorts = 1024

const dockerRemedy = "run the container with --network host, or publish its port on the host's address and give the service snat; see docs/reference/containers.md"

// Translations names the host's own DNAT rules in front of a service. A finding of the kind Opening is a rule that may
// take a client's packets to the asked port, or with a Server, one that misses them. One of the kind Replies may lead
// other packets to a port with snat.
func (w *Watcher) Translations(client netip.Addr, asked ipvs.ServiceKey) (found []Finding) {
	table := w.cfg.Table()
	if asked.FWMark != 0 || client.Is6() != asked.Addr.Is6() {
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
	links := []ruleset.Link{link}
	if own := w.vipLinks()(asked.Addr); own.Name != "" {
		links = ahead(own, links)
	}
	// A rule can change the address, the port or both, so each of them is also tried as unknown.
	for _, sent := range []netip.AddrPort{at, netip.AddrPortFrom(at.Addr(), 0), netip.AddrPortFrom(netip.Addr{}, at.Port()), {}} {
		p := h.opening(table.ServiceFor(protocol, sent), protocol, sent)
		p.IPv6, p.From = client.Is6(), client
		for _, t := range h.translationsOn(p, links) {
			reached := table.ServiceFor(protocol, netip.AddrPortFrom(cmp.Or(t.To, sent.Addr()), cmp.Or(t.Port, sent.Port())))
			f := Finding{Kind: either(sent == at, Opening, Replies)}
			switch leadsToAsked := sent != at && reached == service; {
			case named[t.Place]:
				continue
			case sent == at && service != nil && takes(t, service, p):
				f = takenBy(t, service, at)
			case hasSNAT(reached) && (sent == at || leadsToAsked):
				f.Message = fmt.Sprintf("a DNAT rule (%s) may lead connections to %s; snat leaves those alone, so the servers may answer past the director", t.Place, reached.Key)
				f.Remedy = "remove the rule on each director, and add a service with snat for the address and port that the clients use"
			default:
				continue
			}
			named[t.Place], found = true, append(found, f)
		}
	}
	if service != nil && len(found) == 0 {
		return h.missed(service, links, host.Listening)
	}
	return found
}

// opening returns the first packet of a connection to a port, which s has unless it is nil.
func (h *filter) opening(s *ipvs.Service, protocol ipvs.Protocol, to netip.AddrPort) ruleset.Packet {
	exempt := s != nil && h.snat && natsets.Untracked(s)
	return ruleset.Packet{
		IPv6: to.Addr().Is6(), Protocol: uint8(protocol), To: to.Addr(), ToPort: to.Port(), Flags: ruleset.SYN,
		State: either(exempt, ruleset.Untracked, ruleset.New),
	}
}

// translationsOn returns the rules that may translate p if it arrives on one of links.
func (h *filter) translationsOn(p ruleset.Packet, links []ruleset.Link) (all []ruleset.Translation) {
	if len(links) == 0 {
		links = []ruleset.Link{{}}
	}
	for _, p.In = range links {
		found, work := h.rules.Translations(p)
		h.work += work + 1
		all = append(all, found...)
	}
	return all
}

// takes reports whether a rule keeps p from its service. One that leads back to it harms only snat.
func takes(t ruleset.Translation, s *ipvs.Service, p ruleset.Packet) bool {
	return !s.SNAT.IsZero() || t.To != p.To || !s.Key.Covers(ipvs.Protocol(p.Protocol), netip.AddrPortFrom(t.To, cmp.Or(t.Port, p.ToPort)))
}

func takenBy(t ruleset.Translation, s *ipvs.Service, at netip.AddrPort) Finding {
	f := Finding{
		Kind:    Opening,
		Message: fmt.Sprintf("%s may take new connections before %s gets them", ruleName(t), s.Key),
		Remedy:  "remove the rule on each director, or keep it from matching " + either(at.Port() == 0, at.Addr().String(), at.String()),
	}
	if isDockers(t) {
		f.Remedy = dockerRemedy
	}
	return f
}

func isDockers(t ruleset.Translation) bool { return t.Place.Chain == "DOCKER" }

func ruleName(t ruleset.Translation) string {
	return fmt.Sprintf("%s (%s)", either(isDockers(t), "Docker's DNAT rule for a published port", "a DNAT rule"), t.Place)
}

// taken names the first rule that may take the connections of one of h.clients before s gets them.
func (h *filter) taken(s *ipvs.Service, links []ruleset.Link) []Finding {
	links = h.clients.entrances(links)
	for _, protocol := range s.Key.Protocols() {
		anyPort := h.opening(s, protocol, netip.AddrPortFrom(s.Key.Addr, 0))
		if s.Key.IsList() && len(h.translationsOn(anyPort, links)) == 0 {
			continue
		}
		for _, port := range triedPorts(s.Key) {
			if h.work > maxNoteWork {
				return nil
			}
			at := netip.AddrPortFrom(s.Key.Addr, port)
			p := h.opening(s, protocol, at)
			var rules []ruleset.Translation
			mayTake := func(among netip.Prefix) bool {
				p.Clients = among
				rules = slices.DeleteFunc(h.translationsOn(p, links), func(t ruleset.Translation) bool { return !takes(t, s, p) })
				return len(rules) > 0
			}
			if mayTake(netip.Prefix{}) && h.someClient(p.IPv6, mayTake) {
				f := takenBy(rules[0], s, at)
				f.port = either(s.Key.IsList(), ipvs.ServiceAt(protocol, at), ipvs.ServiceKey{})
				return []Finding{f}
			}
		}
	}
	return nil
}

// triedPorts returns the ports by which a service is judged. 0 stands for all.
func triedPorts(key ipvs.ServiceKey) (ports []uint16) {
	if !key.IsList() {
		return []uint16{key.Port}
	}
	for _, r := range key.PortRanges() {
		if r.Last-r.First >= maxTriedPorts {
			ports = append(ports, r.First, r.Last)
			continue
		}
		for offset := range r.Last - r.First + 1 {
			ports = append(ports, r.First+offset)
		}
	}
	return ports
}

// missed names a rule that leads to this host's real server only from the server's address. Health checks go there and
// pass, but droute and tunnel leave the VIP in a client's packets.
func (h *filter) missed(s *ipvs.Service, links []ruleset.Link, listening func() ([]host.Socket, error)) []Finding {
	if s.Key.FWMark != 0 {
		return nil
	}
	protocol, port := s.Key.Protocols()[0], s.Key.PortRanges()[0].First
	answers := func(o host.Socket) bool {
		return o.Protocol == uint8(protocol) && o.Local.Port() == port && o.Reaches(s.Key.Addr)
	}
	for _, d := range s.Destinations {
		if _, local := h.route(d.Addr.Addr()); !local || d.Forward == ipvs.Masq || d.Weight == 0 || port == 0 {
			continue
		}
		rules := h.translationsOn(h.opening(nil, protocol, netip.AddrPortFrom(d.Addr.Addr(), port)), links)
		if len(rules) == 0 {
			continue
		}
		if sockets, err := listening(); err != nil || slices.ContainsFunc(sockets, answers) {
			return nil
		}
		return []Finding{{
			Kind: Opening, Server: d.Addr, Cause: Drops,
			Message: fmt.Sprintf("this host refuses the clients of %s as the real server %s: with %s their packets keep the VIP, which %s does not match",
				s.Key, d.Addr, d.Forward, ruleName(rules[0])),
			Remedy: either(isDockers(rules[0]), dockerRemedy, "give the service snat, or make the program listen on "+s.Key.Addr.String()),
		}}
	}
	return nil
}
