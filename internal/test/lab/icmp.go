package lab

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// The types of ICMPv6 messages.
const (
	EchoRequest6 = 128
	EchoReply6   = 129
)

func etherType(a netip.Addr) []byte {
	if a.Is6() {
		return []byte{0x86, 0xdd}
	}
	return []byte{8, 0}
}

// echoRequest returns an IP packet of either family.
func echoRequest(from, to netip.Addr, id [2]byte, sequence uint16) []byte {
	icmp := []byte{8, 0, 0, 0, id[0], id[1], byte(sequence >> 8), byte(sequence)}
	addresses := append(from.AsSlice(), to.AsSlice()...)
	if to.Is6() {
		icmp[0] = EchoRequest6
		binary.BigEndian.PutUint16(icmp[2:], Checksum(slices.Concat(addresses, []byte{0, 8, 0, unix.IPPROTO_ICMPV6}, icmp)))
		return slices.Concat([]byte{0x60, 0, 0, 0, 0, 8, unix.IPPROTO_ICMPV6, 64}, addresses, icmp)
	}
	binary.BigEndian.PutUint16(icmp[2:], Checksum(icmp))
	ip := slices.Concat([]byte{0x45, 0, 0, 28, 0, 0, 0, 0, 64, unix.IPPROTO_ICMP, 0, 0}, addresses, icmp)
	binary.BigEndian.PutUint16(ip[10:], Checksum(ip[:20]))
	return ip
}

// echoReply returns the ICMP message of an IP packet if it is an echo reply from that address, or nil.
func echoReply(ip []byte, from netip.Addr) []byte {
	switch {
	case from.Is4() && len(ip) >= 28 && ip[9] == unix.IPPROTO_ICMP && ip[20] == 0 && [4]byte(ip[12:]) == from.As4():
		return ip[20:]
	case from.Is6() && len(ip) >= 48 && ip[6] == unix.IPPROTO_ICMPV6 && ip[40] == EchoReply6 && [16]byte(ip[8:]) == from.As16():
		return ip[40:]
	}
	return nil
}

// Checksum returns the RFC 1071 checksum over an even number of bytes.
func Checksum(b []byte) uint16 {
	var sum uint32
	for i := 0; i < len(b); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(b[i:]))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
