package vip

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/rawip"
)

var (
	broadcast   = net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	allNodesMAC = net.HardwareAddr{0x33, 0x33, 0, 0, 0, 1}
	allNodes    = netip.MustParseAddr("ff02::1")
)

const (
	etherSize = 14 // destination, source, type
	arpSize   = 28 // for Ethernet and IPv4
	ip6Size   = 40
	naSize    = 24 // type, code, checksum, flags, target
	hopLimit  = 255

	neighbourAdvertisement = 136 // ICMPv6 type
)

// announcement returns a frame that tells neighbours that a is at mac, and the frame's destination.
// For IPv4 the frame is a gratuitous ARP request, or a gratuitous reply if second is set, because
// some switches and routers learn from only one of the two. For IPv6 it is an unsolicited neighbour
// advertisement. Its router flag must say whether this host forwards IPv6: a host drops its default
// router if the flag is clear.
func announcement(a netip.Addr, mac net.HardwareAddr, second, router bool) (frame []byte, to net.HardwareAddr) {
	if a.Is4() {
		return gratuitousARP(a, mac, second), broadcast
	}
	return unsolicitedNA(a, mac, router), allNodesMAC
}

func etherHeader(to, from net.HardwareAddr, protocol uint16) []byte {
	frame := make([]byte, 0, 128)
	frame = append(frame, to...)
	frame = append(frame, from...)
	return binary.BigEndian.AppendUint16(frame, protocol)
}

// gratuitousARP returns an ARP announcement (RFC 5227, section 3) as a request or a reply. The
// reply has mac as its target too (RFC 5944, section 4.6), or Linux would treat the frame as a
// reply to a request of its own.
func gratuitousARP(a netip.Addr, mac net.HardwareAddr, reply bool) []byte {
	operation, target := byte(1), make([]byte, len(mac))
	if reply {
		operation, target = 2, mac
	}
	f := etherHeader(broadcast, mac, unix.ETH_P_ARP)
	f = append(f, 0, 1, 8, 0, 6, 4, 0, operation) // Ethernet, IPv4, length of each address, operation
	f = append(f, mac...)
	f = append(f, a.AsSlice()...)
	f = append(f, target...)
	return append(f, a.AsSlice()...)
}

func unsolicitedNA(a netip.Addr, mac net.HardwareAddr, router bool) []byte {
	const override, isRouter = 0x20, 0x80
	flags := byte(override)
	if router {
		flags |= isRouter
	}
	message := []byte{neighbourAdvertisement, 0, 0, 0, flags, 0, 0, 0}
	message = append(message, a.AsSlice()...)
	message = append(message, targetLinkLayer, 1)
	message = append(message, mac...)
	return append(etherHeader(allNodesMAC, mac, unix.ETH_P_IPV6), rawip.Packet(a, allNodes, unix.IPPROTO_ICMPV6, hopLimit, message)...)
}

// targetLinkLayer is the option of a neighbour advertisement that holds the MAC address. It is 8
// bytes long.
const targetLinkLayer = 2

// parseAnnouncement returns the address and the MAC address that a frame announces: the sender of
// an ARP message or the target of a neighbour advertisement.
func parseAnnouncement(frame []byte) (a netip.Addr, mac net.HardwareAddr, ok bool) {
	if len(frame) < etherSize {
		return a, nil, false
	}
	body := frame[etherSize:]
	switch binary.BigEndian.Uint16(frame[12:]) {
	case unix.ETH_P_ARP:
		if len(body) < arpSize || !bytes.Equal(body[:6], []byte{0, 1, 8, 0, 6, 4}) {
			return a, nil, false
		}
		a, ok = netip.AddrFromSlice(body[14:18])
		return a, net.HardwareAddr(body[8:14]), ok
	case unix.ETH_P_IPV6:
		if len(body) < ip6Size+naSize || body[6] != unix.IPPROTO_ICMPV6 || body[7] != hopLimit || body[ip6Size] != neighbourAdvertisement {
			return a, nil, false
		}
		message := body[ip6Size:]
		a, ok = netip.AddrFromSlice(message[8:24])
		mac = net.HardwareAddr(frame[6:12])
		if option := message[naSize:]; len(option) >= 8 && option[0] == targetLinkLayer && option[1] == 1 {
			mac = net.HardwareAddr(option[2:8])
		}
		return a, mac, ok
	}
	return a, nil, false
}
