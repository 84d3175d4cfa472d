package rawip

import (
	"net/netip"

	"golang.org/x/sys/unix"
)

// Solicitation returns a neighbour solicitation for target, and the Ethernet address of its
// solicited-node group. mac is the sender's Ethernet address. from may be the unspecified address.
func Solicitation(from, target netip.Addr, mac []byte) (to [6]byte, packet []byte) {
	const (
		neighbourSolicitation, sourceLinkLayer = 135, 1
		hops                                   = 255 // proves that no router has forwarded it
	)
	t := target.As16()
	group := netip.AddrFrom16([16]byte{0xff, 2, 11: 1, 0xff, t[13], t[14], t[15]})
	message := append([]byte{neighbourSolicitation, 7: 0}, t[:]...)
	if !from.IsUnspecified() { // RFC 4861, section 7.1.1
		message = append(append(message, sourceLinkLayer, 1), mac...)
	}
	return [6]byte{0x33, 0x33, 0xff, t[13], t[14], t[15]}, Packet(from, group, unix.IPPROTO_ICMPV6, hops, message)
}
