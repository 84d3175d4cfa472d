package ruleset

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"
)

// A State is what conntrack says about a packet, with the bits of nft's "ct state". 0 means unknown.
type State uint32

// The states.
const (
	Invalid     State = 1
	Established State = 2
	New         State = 8
	Untracked   State = 64
)

// TCP flags.
const (
	FIN = 0x01
	SYN = 0x02
	ACK = 0x10
)

// A Link is a network interface.
type Link struct {
	Name  string
	Index int
}

// A Way is the way of a packet through the host.
type Way int

// The ways.
const (
	ToIPVS    Way = iota // prerouting, and input until IPVS takes the packet
	ToProgram            // prerouting and input
	Through              // prerouting, and forward until IPVS translates the packet
)

// A Packet is a hypothetical packet. An address, port, protocol, state or link with the zero value is unknown.
type Packet struct {
	Way              Way
	IPv6             bool
	Protocol         uint8
	From, To         netip.Addr
	FromPort, ToPort uint16
	Flags            uint8 // of TCP
	State            State // unless a rule exempts the packet from tracking
	Marked           bool  // it may have a mark already
	In, Out          Link

	// Clients has the addresses of other hosts, one of which is From, or To on the way Through. It replaces that field.
	Clients netip.Prefix
}

// fromClient reports whether p is known to come from another host that has opened the connection.
func (p Packet) fromClient() bool { return p.Clients.IsValid() && p.Way != Through }

func (p Packet) family() uint8 {
	if p.IPv6 {
		return unix.NFPROTO_IPV6
	}
	return unix.NFPROTO_IPV4
}

// bits are bytes of which only some bits are known. The others are 0.
type bits struct{ value, known [80]byte }

func (b *bits) put(at int, value ...byte) {
	for i, v := range value {
		b.value[at+i], b.known[at+i] = v, 0xff
	}
}

// putPrefix makes the leading bits of an address known.
func (b *bits) putPrefix(at int, p netip.Prefix) {
	b.put(at, p.Masked().Addr().AsSlice()...)
	copy(b.known[at:], net.CIDRMask(p.Bits(), p.Addr().BitLen()))
}

// bounds returns the least and the greatest value that n bytes may have.
func (b *bits) bounds(at, n int) (least, greatest []byte) {
	if value := b.get(at, n); value != nil {
		return value, value
	}
	greatest = make([]byte, n)
	for i := range greatest {
		greatest[i] = b.value[at+i] | ^b.known[at+i]
	}
	return b.value[at : at+n], greatest
}

// between says whether the bytes from at lie in a range, which includes its ends.
func (b *bits) between(at int, low, high []byte) truth {
	switch least, greatest := b.bounds(at, len(low)); {
	case bytes.Compare(greatest, low) < 0 || bytes.Compare(least, high) > 0:
		return no
	case bytes.Compare(least, low) >= 0 && bytes.Compare(greatest, high) <= 0:
		return yes
	}
	return maybe
}

// equals compares the bytes from at with value.
func (b *bits) equals(at int, value []byte) truth {
	t := yes
	for i, v := range value {
		if v&b.known[at+i] != b.value[at+i] {
			return no
		}
		if b.known[at+i] != 0xff {
			t = maybe
		}
	}
	return t
}

// get returns n bytes, or nil unless they are known.
func (b *bits) get(at, n int) []byte {
	if value := b.value[at : at+n]; b.equals(at, value) == yes {
		return value
	}
	return nil
}

// sourceOffset returns where the network header has the source address.
func (p Packet) sourceOffset() int {
	if p.IPv6 {
		return 8
	}
	return 12
}

// headers returns what is known of the network header and the transport header.
func (p Packet) headers() (network, transport bits) {
	protocol, from, to := 9, p.sourceOffset(), p.sourceOffset()+p.addressLen()
	if p.IPv6 {
		protocol = 6
	} else {
		network.put(6, 0, 0) // no fragment
		network.known[6] = 0x3f
	}
	if p.Protocol != 0 {
		network.put(protocol, p.Protocol)
	}
	network.put(from, p.From.AsSlice()...)
	network.put(to, p.To.AsSlice()...)
	if p.fromClient() {
		network.putPrefix(from, p.Clients)
	} else if p.Clients.IsValid() {
		network.putPrefix(to, p.Clients)
	}
	for i, port := range []uint16{p.FromPort, p.ToPort} {
		if port != 0 {
			transport.put(2*i, binary.BigEndian.AppendUint16(nil, port)...)
		}
	}
	if p.Protocol == unix.IPPROTO_TCP {
		transport.put(13, p.Flags)
	}
	return network, transport
}
