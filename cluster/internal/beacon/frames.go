package beacon

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/rawip"
)

const (
	etherType = 0x88b5
	// routedHops keeps a beacon from travelling far if the gateway has no route to the peer.
	routedHops = 8
	// neighbourHops proves that no router has forwarded a message of neighbour discovery.
	neighbourHops = 255

	neighbourAdvertisement, targetLinkLayer = 136, 2
)

// A mac is an Ethernet address. The zero value is none.
type mac [6]byte

var (
	broadcast = mac{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	arpHeader = []byte{0, 1, 8, 0, 6, 4, 0} // Ethernet, IPv4, and the first byte of the operation
)

// A frame is what a packet socket sends. The kernel adds the Ethernet header.
type frame struct {
	to       mac
	protocol uint16
	body     []byte
}

// question returns an ARP request or a neighbour solicitation for target.
func question(own mac, from, target netip.Addr) frame {
	if target.Is4() {
		return frame{broadcast, unix.ETH_P_ARP, slices.Concat(arpHeader, []byte{1}, own[:], from.AsSlice(), make([]byte, len(own)), target.AsSlice())}
	}
	group, packet := rawip.Solicitation(from, target, own[:])
	return frame{group, unix.ETH_P_IPV6, packet}
}

// parseARPReply returns who is where, according to a reply to own.
func parseARPReply(b []byte, own mac) (who netip.Addr, at mac, ok bool) {
	if len(b) < 28 || !bytes.HasPrefix(b, arpHeader) || b[7] != 2 || mac(b[18:]) != own {
		return who, at, false
	}
	return netip.AddrFrom4([4]byte(b[14:])), mac(b[8:]), true
}

// parseAdvertisement returns who is where, according to the ICMPv6 answer to a solicitation.
func parseAdvertisement(b []byte) (who netip.Addr, at mac, ok bool) {
	const solicited = 0x40
	if len(b) < 24 || b[0] != neighbourAdvertisement || b[1] != 0 || b[4]&solicited == 0 {
		return who, at, false
	}
	for o := b[24:]; len(o) >= 8 && o[1] > 0 && 8*int(o[1]) <= len(o); o = o[8*int(o[1]):] {
		if o[0] == targetLinkLayer {
			return netip.AddrFrom16([16]byte(b[8:])), mac(o[2:]), true
		}
	}
	return who, at, false
}

// routed returns a UDP datagram for the router at via. Both addresses are of one family.
func routed(via mac, from, to netip.AddrPort, payload []byte) frame {
	udp := make([]byte, 8, 8+len(payload))
	binary.BigEndian.PutUint16(udp, from.Port())
	binary.BigEndian.PutUint16(udp[2:], to.Port())
	binary.BigEndian.PutUint16(udp[4:], uint16(cap(udp)))
	packet := rawip.Packet(from.Addr(), to.Addr(), unix.IPPROTO_UDP, routedHops, append(udp, payload...))
	return frame{via, rawip.EtherType(to.Addr()), rawip.Control.Mark(packet)}
}
