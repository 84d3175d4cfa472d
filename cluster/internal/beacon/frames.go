package beacon

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

const (
	etherType = 0x88b5
	// routedHops keeps a beacon from travelling far if the gateway has no route to the peer.
	routedHops = 8
)

// A mac is an Ethernet address. The zero value is none.
type mac [6]byte

// A frame is what a packet socket sends. The kernel adds the Ethernet header.
type frame struct {
	to       mac
	protocol uint16
	body     []byte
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
