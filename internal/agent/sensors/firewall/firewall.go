// Package firewall finds other software on a director that breaks services: a firewall, Docker's forward policy, or
// kube-proxy. It says which packets a service needs, asks package ruleset what becomes of them, and words the remedy.
//
// comparer.go finds the ports that only a standby's firewall closes, and internal/agent/report/status/firewalls.go says
// when that fails the check.
package firewall

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall/ruleset"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Kind names packets that a service needs.
type Kind int

// The kinds.
const (
	Opening Kind = iota // a client's first packet
	Later               // a client's packets after the SYN
	Closing             // a client's FIN
	Replies             // of a real server behind NAT
)

// A Cause is the reason for a Finding. All but Drops are doubts.
type Cause int

// The causes.
const (
	MayDrop    Cause = iota // the effect of a rule is not known
	Drops                   // a rule drops the packets
	Unreadable              // the rules cannot be read
	Legacy                  // iptables-legacy may have rules
)

// A Finding says that the firewall drops packets of a service, or that it may.
type Finding struct {
	Kind    Kind
	Server  netip.AddrPort // of Replies
	Cause   Cause
	Message string
	Remedy  string
	place   ruleset.Place
	port    ipvs.ServiceKey // of a port list, the one that was judged
}

func (f Finding) inDoubt() bool { return f.Cause == MayDrop }

// keepsClientsOut reports whether connections fail for certain.
func (f Finding) keepsClientsOut() bool { return f.Cause == Drops && f.Kind != Closing }

// A filter is what decides about packets on this director. Its methods do no I/O, except through route.
type filter struct {
	who     string // see Config.Who
	rules   *ruleset.Ruleset
	legacy  [2][]string                                      // tables of iptables-legacy and ip6tables-legacy
	tracked bool                                             // net.ipv4.vs.conntrack: IPVS keeps the entries of conntrack
	strict  bool                                             // nf_conntrack_tcp_loose is off
	snat    bool                                             // the table uses snat, and so the agent's own rules leave some services untracked
	route   func(netip.Addr) (link ruleset.Link, local bool) // the zero Link: unknown
	work    int                                              // so far
	clients *clients                                         // nil: a packet without a client may be that of any host
}

func (h *filter) legacyOf(ipv6 bool) []string {
	if ipv6 {
		return h.legacy[1]
	}
	return h.legacy[0]
}

// judge says what becomes of p, if the client is behind one of links. It is dropped only if it is for all of them.
func (h *filter) judge(p ruleset.Packet, links []ruleset.Link) ruleset.Judgement {
	repliesToVIP := p.Way == ruleset.Through && h.snat // until conntrack has put the client's address back
	if h.clients == nil || repliesToVIP {
		return h.judgeOn(p, links)
	}
	return h.judgeForClients(p, links)
}

// judgeOn is judge for whichever host p may come from.
func (h *filter) judgeOn(p ruleset.Packet, links []ruleset.Link) (all ruleset.Judgement) {
	legacy := h.legacyOf(p.IPv6)
	if p.Marked = slices.Contains(legacy, "mangle"); slices.Contains(legacy, "raw") {
		p.State = 0
	}
	if len(links) == 0 {
		links = []ruleset.Link{{}}
	}
	for i, link := range links {
		if p.Way == ruleset.Through {
			p.Out = link
		} else {
			p.In = link
		}
		j := h.rules.Judge(p)
		h.work += j.Work + 1
		switch {
		case i == 0, j.Fate == ruleset.Diverted:
			all = j
		case all.Fate == ruleset.Accepted && j.Fate != ruleset.Accepted:
			all.Fate, all.Place = ruleset.Unclear, j.Place
		case all.Fate == ruleset.Dropped && j.Fate != ruleset.Dropped:
			all.Fate = ruleset.Unclear
		}
		if j.State != all.State {
			all.State = 0
		}
	}
	return all
}

// examine judges the packets between a client and the service with that key. A client with the zero address stands
// for all. s is nil if a program on the host has the port.
//
// A port list is judged by the first and the last port of each range, after the asked one if it has that.
func (h *filter) examine(key, asked ipvs.ServiceKey, s *ipvs.Service, client netip.Addr, links []ruleset.Link) (found []Finding) {
	if !key.IsList() {
		return h.examinePort(key, key, s, client, links)
	}
	var first []Finding
	for _, protocol := range key.Protocols() {
		for _, r := range key.PortRanges() {
			if asked.Protocol == protocol && r.First <= asked.Port && asked.Port <= r.Last {
				first = h.examineRange(key, protocol, []uint16{asked.Port, r.First, r.Last}, s, client, links)
			} else {
				found = append(found, h.examineRange(key, protocol, []uint16{r.First, r.Last}, s, client, links)...)
			}
		}
	}
	return append(first, found...)
}

// examineRange is examine for some ports of one range of a list. They share their remedies, so findings are not repeated.
func (h *filter) examineRange(list ipvs.ServiceKey, protocol ipvs.Protocol, ports []uint16, s *ipvs.Service, client netip.Addr, links []ruleset.Link) (found []Finding) {
	type alike struct {
		Kind
		Cause
		server netip.AddrPort
	}
	known := map[alike]bool{}
	for _, port := range slices.Compact(ports) {
		for _, f := range h.examinePort(list, ipvs.ServiceAt(protocol, netip.AddrPortFrom(list.Addr, port)), s, client, links) {
			if a := (alike{f.Kind, f.Cause, f.Server}); !known[a] {
				known[a], found = true, append(found, f)
			}
		}
	}
	return found
}

// examinePort is examine for the protocol and the port of key, which the service with the key name has.
//
// Unless net.ipv4.vs.conntrack is set, IPVS discards conntrack's entry with each packet. Conntrack then takes every
// packet for the first of a connection: a SYN or an ACK is new, and a FIN or a SYN-ACK is invalid. If it is set,
// conntrack follows a connection with masq, but otherwise waits for a SYN-ACK that it never sees. The rules of snat
// therefore exempt the services that have no masq server from tracking.
func (h *filter) examinePort(name, key ipvs.ServiceKey, s *ipvs.Service, client netip.Addr, links []ruleset.Link) (found []Finding) {
	note := func(kind Kind, server netip.AddrPort, p ruleset.Packet, j ruleset.Judgement) {
		if j.Fate != ruleset.Accepted {
			found = append(found, h.describe(kind, name, server, p, j))
		}
	}
	p := h.opening(s, key.Protocol, netip.AddrPortFrom(key.Addr, key.Port))
	p.IPv6, p.From = key.Family == ipvs.IPv6, client
	if s == nil {
		p.Way = ruleset.ToProgram
	}
	exempt := p.State == ruleset.Untracked
	var first ruleset.Judgement
	if key.FWMark == 0 { // otherwise the addresses and ports are unknown
		first = h.judge(p, links)
		note(Opening, netip.AddrPort{}, p, first)
	}
	if s == nil || first.Fate == ruleset.Diverted {
		return found
	}
	if first.State == ruleset.Untracked && !s.SNAT.IsZero() {
		return append(found, Finding{
			Kind: Opening, Cause: Drops, Message: "a rule exempts the packets to " + name.String() + " from connection tracking, which snat needs",
			Remedy: "remove the rule with notrack or NOTRACK for that address and port; nft list ruleset shows it",
		})
	}
	tracked := h.tracked || key.Port == 21 // ip_vs_ftp does so for its connections
	var remote, oneWay bool
	for _, d := range s.Destinations {
		link, local := h.route(d.Addr.Addr())
		if local || h.work > maxWork {
			continue
		}
		if remote = true; d.Forward != ipvs.Masq {
			oneWay = true
			continue
		}
		reply := ruleset.Packet{
			Way: ruleset.Through, IPv6: p.IPv6, Protocol: p.Protocol, From: d.Addr.Addr(), FromPort: d.Addr.Port(), To: client,
			Flags: ruleset.SYN | ruleset.ACK, In: link,
		}
		if len(links) > 0 {
			reply.Out = links[0]
		}
		if name.IsList() {
			reply.FromPort = key.Port
		}
		switch {
		case tracked && first.State != ruleset.Untracked:
			if h.tracked && first.State == ruleset.New {
				reply.State = ruleset.Established
			}
		case key.Protocol == ipvs.TCP:
			reply.State = ruleset.Invalid
		case key.Protocol == ipvs.UDP:
			reply.State = ruleset.New
		}
		note(Replies, d.Addr, reply, h.judge(reply, links))
	}
	if key.Protocol != ipvs.TCP || !remote || tracked && !oneWay {
		return found
	}
	later, closing := p, p
	later.Flags, closing.Flags, closing.State = ruleset.ACK, ruleset.FIN|ruleset.ACK, ruleset.Invalid
	if h.tracked || h.strict {
		later.State = ruleset.Invalid
	}
	if exempt {
		later.State, closing.State = ruleset.Untracked, ruleset.Untracked
	}
	for i, p := range []ruleset.Packet{later, closing} {
		if j := h.judge(p, links); j.Fate == ruleset.Dropped && (first.Fate != ruleset.Dropped || j.Place != first.Place) {
			note(Later+Kind(i), netip.AddrPort{}, p, j)
			break // they have one remedy
		}
	}
	return found
}

// describe words a judgement.
func (h *filter) describe(kind Kind, key ipvs.ServiceKey, server netip.AddrPort, p ruleset.Packet, j ruleset.Judgement) Finding {
	owner := ownerOf(j.Place, kind)
	f := Finding{Kind: kind, Server: server, Remedy: remedy(owner, kind, key, p, j.Place), place: j.Place}
	name := key.String()
	if key.IsList() {
		f.port = ipvs.ServiceAt(ipvs.Protocol(p.Protocol), netip.AddrPortFrom(key.Addr, either(kind == Replies, p.FromPort, p.ToPort)))
		name += " on port " + portName(f.port)
	}
	packets := map[Kind]string{
		Opening: "new connections to " + name,
		Later:   "the packets to " + name + " that follow the SYN",
		Closing: "the packets that close connections to " + name + ", which then stay ESTABLISHED",
		Replies: fmt.Sprintf("the replies of %s for %s", server, name),
	}[kind]
	switch j.Fate {
	case ruleset.Dropped:
		f.Cause, f.Message = Drops, fmt.Sprintf("%s drops %s (%s)", owner, packets, j.Place)
	case ruleset.Unclear:
		f.Message = fmt.Sprintf("%s may drop %s (%s)", owner, packets, j.Place)
	default:
		f.Message = fmt.Sprintf("%s cannot tell what %s does with %s", h.who, j.Place, packets)
	}
	return f
}
