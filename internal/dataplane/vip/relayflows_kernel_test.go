package vip

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestKernelRelayOfFlows shows which packets an owner sends on in each step of a planned move.
func TestKernelRelayOfFlows(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	eachBareFence(t, func(t *testing.T, kind FenceKind) {
		s, next := newBench(t).fenceSlots(kind, 0), fence.MAC{2, 0, 0, 0, 0, 1}
		s.permit(time.Hour, 0)
		var f fence.NFT
		defer f.Close()

		for _, v := range vipsOf(0) {
			peer, server := s.from(v), v.Next()
			udp := func(from netip.Addr, fromPort uint16, to netip.Addr, toPort uint16) []byte {
				header, _ := binary.Append(nil, binary.BigEndian, [8]uint16{fromPort, toPort, 16})
				return rawip.Packet(from, to, unix.IPPROTO_UDP, 64, header)
			}
			sctp := func(from uint16, chunk byte) []byte {
				header, _ := binary.Append(nil, binary.BigEndian, [8]uint16{from, 80, 6: uint16(chunk) << 8})
				return rawip.Packet(peer, v, unix.IPPROTO_SCTP, 64, header)
			}
			request := func(from uint16) []byte { return udp(peer, from, v, port) }
			reply := func(to uint16) []byte { return udp(server, port, peer, to) }

			// The relay sends any SYN on, so one that follows a packet ends the wait for it.
			last := rawip.Packet(peer, v, unix.IPPROTO_TCP, 64, []byte{0, 1, 0, 1, 12: 5 << 4, 13: 0x02, 19: 0})
			expect := func(what string, packet []byte, want bool) {
				t.Helper()
				for _, p := range [][]byte{packet, last} {
					s.put(rawip.Frame(s.mac, s.macOfProbe(), rawip.EtherType(v), p), s.mac)
				}
				relayed := false
				ended := s.hear(patience, func(frame []byte) bool {
					is := func(p []byte) bool { return fence.MAC(frame) == next && bytes.HasPrefix(frame[rawip.EtherSize:], p) }
					relayed = relayed || is(packet)
					return is(last) && (relayed || !want)
				})
				if !ended || relayed != want {
					t.Errorf("%s: %s is relayed: %t, and a SYN: %t", v, what, relayed, ended)
				}
			}

			s.do(func() error {
				eth0, err := net.InterfaceByName("eth0")
				if err != nil {
					return err
				}
				to := fence.Port{Interface: "eth0", Index: eth0.Index, MAC: fence.MAC(s.mac), Next: next}
				return f.RelayNew(fence.Relay{VIPs: vipsOf(0), Sources: vipsOf(0), Ports: []fence.Port{to}}, time.Hour)
			})
			expect("a young flow", request(2), false)
			expect("its later fragment", laterFragment(peer, v), false)
			expect("a reply to the port of a relayed TCP connection", reply(1), false)
			expect("an old association", sctp(3, 0), false)
			expect("a new association", sctp(4, 1), true)
			expect("its data", sctp(4, 0), true)
			s.sendFrom(netip.AddrPortFrom(v, 5), netip.AddrPortFrom(peer, 53))

			s.do(func() error { return f.RelayFlowsOf(slot.Default, time.Hour) })
			expect("a young flow", request(2), false)
			expect("a reply to it", reply(2), false)
			expect("a later fragment of that", laterFragment(server, peer), false)
			expect("the first answer to a request of this host", udp(peer, 53, v, 5), false)
			expect("the answer to another request", udp(peer, 53, v, 6), true)
			expect("a new flow", request(7), true)
			expect("its second datagram", request(7), true)
			expect("a later fragment", laterFragment(peer, v), true)
			expect("a reply to it", reply(7), true)
			expect("a later fragment of that", laterFragment(server, peer), true)
			if s.acceptsWithin(v, 50*time.Millisecond) {
				t.Errorf("%s: the host accepts a new flow", v)
			}

			s.do(func() error { return f.RelayAll(vipsOf(0), time.Hour) })
			expect("a young flow, at the end", request(2), true)
			s.in(s.director, `saved=$(nft list ruleset netdev); nft flush ruleset netdev; echo "$saved" | nft --check -f -`)
		}
	})
}

// laterFragment returns the second and last fragment of a datagram.
func laterFragment(from, to netip.Addr) []byte {
	data := make([]byte, 16)
	if from.Is6() {
		return rawip.Packet(from, to, unix.IPPROTO_FRAGMENT, 64, slices.Concat([]byte{unix.IPPROTO_UDP, 0, 0, 16, 0, 0, 0, 1}, data))
	}
	packet := rawip.Packet(from, to, unix.IPPROTO_UDP, 64, data)
	copy(packet[6:], []byte{0, 2})
	clear(packet[10:12])
	binary.BigEndian.PutUint16(packet[10:], checksum(packet[:20]))
	return packet
}

// sendFrom makes the director send a datagram to the probe, and waits for it.
func (b *bench) sendFrom(from, to netip.AddrPort) {
	b.t.Helper()
	const text = "from a source address"
	b.in(b.director, fmt.Sprintf("ip neigh replace %s lladdr %s dev eth0 nud permanent", to.Addr(), b.macOfProbe()))
	b.inside(b.director, func() error {
		conn, err := net.DialUDP("udp", net.UDPAddrFromAddrPort(from), net.UDPAddrFromAddrPort(to))
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = conn.Write([]byte(text))
		return err
	})
	if !b.hear(patience, func(frame []byte) bool { return bytes.Contains(frame, []byte(text)) }) {
		b.t.Fatalf("the director sends nothing from %s", from)
	}
}
