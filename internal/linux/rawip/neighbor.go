package rawip

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// The layout of ARP and neighbour discovery on Ethernet.
const (
	EtherSize = 14 // destination, source, type
	IPv6Size  = 40

	ARPRequest, ARPReply                          = 1, 2     // operations
	NeighbourSolicitation, NeighbourAdvertisement = 135, 136 // ICMPv6 types
	// NeighbourHops proves that no router has forwarded a message of neighbour discovery.
	NeighbourHops = 255

	arpSize                          = 28
	advertisementSize                = 24               // type, code, checksum, flags, target
	sourceLinkLayer, targetLinkLayer = 1, 2             // options of 8 bytes, with a MAC address
	override, solicited, isRouter    = 0x20, 0x40, 0x80 // flags of an advertisement
)

var (
	// Broadcast is the Ethernet address of all hosts.
	Broadcast = [6]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

	allNodesMAC = [6]byte{0x33, 0x33, 0, 0, 0, 1}
	allNodes    = netip.IPv6LinkLocalAllNodes()
	arpHeader   = []byte{0, 1, 8, 0, 6, 4} // Ethernet, IPv4, length of each address
)

// Frame returns an Ethernet frame.
func Frame(to, from []byte, protocol uint16, body []byte) []byte {
	return slices.Concat(to, from, []byte{byte(protocol >> 8), byte(protocol)}, body)
}

func arp(operation byte, senderMAC []byte, sender netip.Addr, targetMAC []byte, target netip.Addr) []byte {
	return slices.Concat(arpHeader, []byte{0, operation}, senderMAC, sender.AsSlice(), targetMAC, target.AsSlice())
}

// Question returns an ARP request or a neighbour solicitation for target, without the Ethernet header. mac is the sender's
// Ethernet address. If from is the unspecified address, the question changes no cache (RFC 5227, section 2.1.1).
func Question(from, target netip.Addr, mac []byte) (to [6]byte, protocol uint16, body []byte) {
	if target.Is4() {
		return Broadcast, unix.ETH_P_ARP, arp(ARPRequest, mac, from, make([]byte, 6), target)
	}
	t := target.As16()
	group := netip.AddrFrom16([16]byte{0xff, 2, 11: 1, 0xff, t[13], t[14], t[15]})
	return [6]byte{0x33, 0x33, 0xff, t[13], t[14], t[15]}, unix.ETH_P_IPV6, solicitation(from, group, target, mac)
}

// DirectQuestion is like Question, for a frame to the target's own Ethernet address. The packet of a solicitation is
// addressed to the target too (RFC 4861, section 7.3.3), so from must not be unspecified.
func DirectQuestion(from, target netip.Addr, mac []byte) (protocol uint16, body []byte) {
	if target.Is6() {
		return unix.ETH_P_IPV6, solicitation(from, target, target, mac)
	}
	_, protocol, body = Question(from, target, mac)
	return protocol, body
}

func solicitation(from, to, target netip.Addr, mac []byte) []byte {
	message := append([]byte{NeighbourSolicitation, 7: 0}, target.AsSlice()...)
	if !from.IsUnspecified() { // RFC 4861, section 7.1.1
		message = append(append(message, sourceLinkLayer, 1), mac...)
	}
	return Packet(from, to, unix.IPPROTO_ICMPV6, NeighbourHops, message)
}

// Announcement returns a frame that tells neighbours that a is at mac, and the frame's destination.
// For IPv4 the frame is a gratuitous ARP request (RFC 5227, section 3), or a gratuitous reply if second is set, because
// some switches and routers learn from only one of the two. For IPv6 it is an unsolicited neighbour
// advertisement. Its router flag must say whether this host forwards IPv6: a host drops its default
// router if the flag is clear.
func Announcement(a netip.Addr, mac net.HardwareAddr, second, router bool) (frame []byte, to net.HardwareAddr) {
	switch {
	case a.Is4() && second: // mac is the target too (RFC 5944, section 4.6), or Linux would take it for a reply to its own request
		frame = Frame(Broadcast[:], mac, unix.ETH_P_ARP, arp(ARPReply, mac, a, mac, a))
	case a.Is4():
		frame = Frame(Broadcast[:], mac, unix.ETH_P_ARP, arp(ARPRequest, mac, a, make([]byte, 6), a))
	default:
		message := slices.Concat([]byte{NeighbourAdvertisement, 4: override, 7: 0}, a.AsSlice(), []byte{targetLinkLayer, 1}, mac)
		if router {
			message[4] |= isRouter
		}
		frame = Frame(allNodesMAC[:], mac, unix.ETH_P_IPV6, Packet(a, allNodes, unix.IPPROTO_ICMPV6, NeighbourHops, message))
	}
	return frame, frame[:6]
}

// ParseAnnouncement returns the address and the MAC address that a frame announces: the sender of any
// ARP message or the target of any neighbour advertisement.
func ParseAnnouncement(frame []byte) (a netip.Addr, mac net.HardwareAddr, ok bool) {
	if len(frame) < EtherSize {
		return a, nil, false
	}
	switch body, protocol := frame[EtherSize:], binary.BigEndian.Uint16(frame[12:]); {
	case protocol == unix.ETH_P_ARP && isARP(body):
		return netip.AddrFrom4([4]byte(body[14:])), body[8:14], true
	case protocol == unix.ETH_P_IPV6 && len(body) >= IPv6Size+advertisementSize &&
		body[6] == unix.IPPROTO_ICMPV6 && body[7] == NeighbourHops && body[IPv6Size] == NeighbourAdvertisement:
		message := body[IPv6Size:]
		mac = frame[6:12]
		if option := message[advertisementSize:]; len(option) >= 8 && option[0] == targetLinkLayer && option[1] == 1 {
			mac = option[2:8]
		}
		return netip.AddrFrom16([16]byte(message[8:])), mac, true
	}
	return a, nil, false
}

// IsVirtualMAC reports whether m is the address of a virtual router, which all directors share. A standby's frame from it
// would make the switch send the VIPs' traffic to that standby.
func IsVirtualMAC(m net.HardwareAddr) bool {
	return len(m) == 6 && [4]byte(m) == [4]byte{0, 0, 0x5e, 0} && (m[4] == 1 || m[4] == 2)
}

// IsReply reports whether a frame that ParseAnnouncement accepts only answers a question, and tells no other host.
func IsReply(frame []byte) bool {
	unicast, body := frame[0]&1 == 0, frame[EtherSize:]
	return unicast && !(isARP(body) && body[7] == ARPRequest)
}

// IsProxied reports whether such a frame is an advertisement that yields to the address's owner, as those of proxies and
// for anycast do (RFC 4861, section 7.2.4).
func IsProxied(frame []byte) bool {
	body := frame[EtherSize:]
	return !isARP(body) && body[IPv6Size+4]&override == 0
}

func isARP(b []byte) bool { return len(b) >= arpSize && bytes.HasPrefix(b, arpHeader) }

// ParseARPReply returns who is where, according to a reply to own, without the Ethernet header.
func ParseARPReply(b []byte, own [6]byte) (who netip.Addr, at [6]byte, ok bool) {
	if !isARP(b) || binary.BigEndian.Uint16(b[6:]) != ARPReply || [6]byte(b[18:]) != own {
		return who, at, false
	}
	return netip.AddrFrom4([4]byte(b[14:])), [6]byte(b[8:]), true
}

// ParseSolicited returns who is where, according to the ICMPv6 answer to a solicitation. An unsolicited advertisement
// does not prove that its sender hears this host. The answer to a DirectQuestion may lack the Ethernet address; at is then zero.
func ParseSolicited(b []byte) (who netip.Addr, at [6]byte, ok bool) {
	if len(b) < advertisementSize || b[0] != NeighbourAdvertisement || b[1] != 0 || b[4]&solicited == 0 {
		return who, at, false
	}
	for o := b[advertisementSize:]; len(o) >= 8 && o[1] > 0 && 8*int(o[1]) <= len(o); o = o[8*int(o[1]):] {
		if o[0] == targetLinkLayer {
			return netip.AddrFrom16([16]byte(b[8:])), [6]byte(o[2:]), true
		}
	}
	return netip.AddrFrom16([16]byte(b[8:])), at, true
}
