// Package rawip builds IP packets, ARP and neighbour discovery for packet sockets, and lets such a socket receive. These
// sockets work without an address, a route or the consent of a firewall. The package also sets the class of any socket's packets.
package rawip

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// checksumAt is the offset of the checksum in the header of a protocol.
var checksumAt = map[uint8]int{unix.IPPROTO_TCP: 16, unix.IPPROTO_UDP: 6, unix.IPPROTO_ICMPV6: 2}

// Packet returns an IP packet with payload. Both addresses are of one family. A payload of TCP, UDP
// or ICMPv6 must begin with a whole header whose checksum is zero; the packet has the right one.
func Packet(from, to netip.Addr, protocol, hops uint8, payload []byte) []byte {
	addresses, size := append(from.AsSlice(), to.AsSlice()...), binary.BigEndian.AppendUint16(nil, uint16(len(payload)))
	var header []byte
	if to.Is6() {
		header = slices.Concat([]byte{6 << 4, 0, 0, 0}, size, []byte{protocol, hops}, addresses)
	} else {
		const dontFragment = 0x40
		header = append([]byte{0x45, 6: dontFragment, 8: hops, protocol, 0, 0}, addresses...)
		binary.BigEndian.PutUint16(header[2:], uint16(len(header)+len(payload)))
		binary.BigEndian.PutUint16(header[10:], checksum(header))
	}
	packet := append(header, payload...)
	if at, ok := checksumAt[protocol]; ok {
		sum := checksum(slices.Concat(addresses, []byte{0, protocol}, size, payload))
		if sum == 0 && protocol == unix.IPPROTO_UDP { // there, 0 means no checksum
			sum = 0xffff
		}
		binary.BigEndian.PutUint16(packet[len(header)+at:], sum)
	}
	return packet
}

// EtherType returns the link layer's protocol number for packets to a.
func EtherType(a netip.Addr) uint16 {
	if a.Is6() {
		return unix.ETH_P_IPV6
	}
	return unix.ETH_P_IP
}

// checksum is that of RFC 1071.
func checksum(b []byte) uint16 {
	var sum uint32
	for i, v := range b {
		sum += uint32(v) << (8 * (1 - i%2))
	}
	sum = sum&0xffff + sum>>16
	return ^uint16(sum + sum>>16)
}
