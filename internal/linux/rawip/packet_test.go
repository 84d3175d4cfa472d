package rawip

import (
	"bytes"
	"encoding/binary"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// sound checks as a receiver does: with their checksum, the words add up to a multiple of 0xffff.
func sound(b []byte) bool {
	words := new(big.Int).SetBytes(append(slices.Clone(b), make([]byte, len(b)%2)...))
	return words.Mod(words, big.NewInt(0xffff)).Sign() == 0
}

func TestPacket(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	for header, addresses := range map[int][2]string{20: {"10.9.0.11", "10.9.0.100"}, 40: {"2001:db8::11", "ff02::1"}} {
		from, to := netip.MustParseAddr(addresses[0]), netip.MustParseAddr(addresses[1])
		for protocol, at := range map[uint8]int{unix.IPPROTO_TCP: 16, unix.IPPROTO_UDP: 6, unix.IPPROTO_ICMPV6: 2} {
			for size := 20; size < 1500; size += 37 {
				payload := make([]byte, size)
				_, _ = random.Read(payload)
				clear(payload[at : at+2])
				packet := Packet(from, to, protocol, 8, payload)
				length, hops := int(binary.BigEndian.Uint16(packet[4:])), packet[7]
				if from.Is4() {
					length, hops = int(binary.BigEndian.Uint16(packet[2:]))-header, packet[8]
				}
				pseudo := slices.Concat(from.AsSlice(), to.AsSlice(), []byte{0, protocol, byte(size >> 8), byte(size)})
				if length != size || hops != 8 || from.Is4() && !sound(packet[:header]) || !sound(append(pseudo, packet[header:]...)) {
					t.Fatalf("protocol %d, %d bytes: %x", protocol, size, packet)
				}
				if clear(packet[header+at : header+at+2]); !bytes.Equal(packet[header:], payload) {
					t.Fatalf("protocol %d: the payload has changed: %x", protocol, packet)
				}
			}
		}
	}
}

func TestUDPAlwaysHasAChecksum(t *testing.T) {
	a := netip.MustParseAddr("2001:db8::11")
	for port := range 1 << 16 { // one of them makes the sum zero
		packet := Packet(a, a, unix.IPPROTO_UDP, 8, []byte{byte(port >> 8), byte(port), 0, 1, 0, 8, 0, 0})
		if binary.BigEndian.Uint16(packet[46:]) == 0 {
			t.Fatalf("%x", packet)
		}
	}
}

func TestSolicitation(t *testing.T) {
	target, mac := netip.MustParseAddr("2001:db8::12:3456"), []byte{2, 0, 0, 0, 0, 9}
	for from, option := range map[string][]byte{"fe80::1": append([]byte{1, 1}, mac...), "::": nil} {
		to, _, packet := Question(netip.MustParseAddr(from), target, mac)
		group := netip.AddrFrom16([16]byte(packet[24:]))
		if to != [6]byte{0x33, 0x33, 0xff, 0x12, 0x34, 0x56} || group.String() != "ff02::1:ff12:3456" ||
			packet[7] != 255 || packet[40] != 135 || !bytes.Equal(packet[48:], append(target.AsSlice(), option...)) {
			t.Errorf("from %s: to %x: %x", from, to, packet)
		}
	}
}

func TestMark(t *testing.T) {
	for address, begins := range map[string][]byte{"10.9.0.11": {0x45, 0xc0}, "2001:db8::11": {0x6c, 0}} {
		a := netip.MustParseAddr(address)
		if p := Control.Mark(Packet(a, a, unix.IPPROTO_UDP, 8, make([]byte, 8))); !bytes.HasPrefix(p, begins) || a.Is4() && !sound(p[:20]) {
			t.Errorf("%x", p)
		}
	}
}
