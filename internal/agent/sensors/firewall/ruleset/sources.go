package ruleset

import (
	"errors"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// sourceMatches are the matches of iptables whose result may depend on a packet's source.
var sourceMatches = []string{"set", "recent", "connlimit", "hashlimit", "iprange", "mac", "geoip", "asn", "psd", "lscan", "u32", "bpf"}

// A screening is what a walk has learnt about the rules that look at the packet's source.
type screening struct {
	reads  bool // the current rule does so, or one that has led to its chain
	chance bool // the current rule may not match, or one that has led to its chain
	marked bool // such a rule may have marked the packet

	bans    bool // such a rule may drop or divert the packet
	exempts bool // such a rule may save the packet from later rules
	closes  bool // the packet may get to a rule or a policy that drops it for certain
}

// note records a verdict that the current rule may give.
func (s *screening) note(code int32) {
	switch code {
	case drop:
		s.bans = s.bans || s.reads
		s.closes = s.closes || !s.chance
	case divert:
		s.bans = s.bans || s.reads
	case accept, unix.NFT_RETURN, unix.NFT_GOTO, translate:
		s.exempts = s.exempts || s.reads
	}
}

// Singled returns those of the addresses whose packet p the rules may turn away because of its source: they ban it, or
// they admit only others. rules must come from r, which asks the kernel whether a set has an address now.
func (r *Reader) Singled(rules *Ruleset, p Packet, addresses []netip.Addr) (singled []netip.Addr) {
	admitsSome := r.screen(rules, p).exempts
	for _, p.From = range addresses {
		if s := r.screen(rules, p); s.bans || s.closes && admitsSome {
			singled = append(singled, p.From)
		}
	}
	return singled
}

// screen takes p through every base chain that it may meet, also those of the devices and those after DNAT.
func (r *Reader) screen(rules *Ruleset, p Packet) screening {
	w := newWalk(p)
	w.socket = &r.socket
	for _, w.base = range slices.Concat(rules.ingress, rules.bases) {
		translated := len(w.translations) > 0
		if translated && w.base.hook != unix.NF_INET_PRE_ROUTING {
			w.To, w.ToPort = netip.Addr{}, 0
			w.network, w.transport = w.headers()
		}

		forwarded := translated && w.base.hook == unix.NF_INET_FORWARD && w.base.table.sees(w.family())
		if !forwarded && !w.meets(w.base) {
			continue
		}
		if w.chain(w.base, true, 0)&returns != 0 && w.base.drops {
			w.source.closes = true
		}
	}
	return w.source
}

// readsSource reports whether n bytes of a header, from an offset, have a part of the source address.
func (p Packet) readsSource(header uint32, from, n int) bool {
	const macLen = 6 // the source follows the destination
	switch header {
	case unix.NFT_PAYLOAD_LL_HEADER:
		return from < 2*macLen && from+n > macLen
	case unix.NFT_PAYLOAD_NETWORK_HEADER:
		return from < p.sourceOffset()+p.addressLen() && from+n > p.sourceOffset()
	}
	return false
}

// has asks the kernel whether s has a key. That takes the same time for any size of the set.
func (s *set) has(kernel *socket, key []byte) truth {
	element := attributes{}.nest(unix.NFTA_SET_ELEM_KEY, attributes{}.nest(unix.NFTA_DATA_VALUE, key))
	request := slices.Clone(s.name).nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, attributes{}.nest(unix.NFTA_LIST_ELEM, element))
	switch err := kernel.ask(unix.NFT_MSG_GETSETELEM, 0, s.family, request, func(uint8, attributes) bool { return true }); {
	case err == nil:
		return yes
	case errors.Is(err, unix.ENOENT):
		return no
	}
	return maybe
}
