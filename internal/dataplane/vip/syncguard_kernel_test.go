package vip

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestKernelSyncGuard checks whose messages to a sync group reach the director.
func TestKernelSyncGuard(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	const port = 8848
	for _, tc := range []struct{ group, own, member, stranger string }{
		{"224.0.0.81", "10.9.0.11", "10.9.0.200", "10.9.0.201"},
		{"ff02::81", "2001:db8::11", "2001:db8::200", "2001:db8::201"},
	} {
		t.Run(tc.group, func(t *testing.T) {
			b := newBench(t)
			group := netip.MustParseAddr(tc.group)
			length := map[bool]string{true: "/24", false: "/64 nodad"}[group.Is4()]
			b.in(b.client, "ip addr add "+tc.stranger+length+" dev eth0")
			var listener *net.UDPConn
			b.inside(b.director, func() error {
				eth0, err := net.InterfaceByName("eth0")
				if err == nil {
					listener, err = net.ListenMulticastUDP("udp", eth0, &net.UDPAddr{IP: group.AsSlice(), Port: port + 1, Zone: strconv.Itoa(eth0.Index)})
				}
				return err
			})
			defer listener.Close()
			send := func(ns, from string) { b.multicast(ns, from, netip.AddrPortFrom(group, port+1)) }
			// expect reads messages until those of all senders have arrived, and fails if another one arrives.
			expect := func(when string, senders ...string) {
				t.Helper()
				buffer := make([]byte, 64)
				for len(senders) > 0 {
					if err := listener.SetReadDeadline(time.Now().Add(patience)); err != nil {
						t.Fatal(err)
					}
					_, from, err := listener.ReadFromUDPAddrPort(buffer)
					if err != nil {
						t.Fatalf("%s: no message from %v: %v", when, senders, err)
					}
					i := slices.Index(senders, from.Addr().Unmap().WithZone("").String())
					if i < 0 {
						t.Fatalf("%s: a message from %s, want only %v", when, from, senders)
					}
					senders = slices.Delete(senders, i, i+1)
				}
			}
			var guard fence.SyncGuard
			defer guard.Close()
			guarded := func(want bool, change func() error) {
				t.Helper()
				b.inside(b.director, func() error {
					if err := change(); err != nil {
						return err
					}
					if got, err := guard.Exists(); err != nil || got != want {
						t.Errorf("there is a guard: %t, error %v; want %t", got, err, want)
					}
					return nil
				})
			}

			guarded(false, guard.Remove)
			send(b.client, tc.stranger)
			expect("without a guard", tc.stranger)
			for range 2 { // the second one replaces the first
				guarded(true, func() error {
					return guard.Build(netip.AddrPortFrom(group, port), []netip.Addr{netip.MustParseAddr(tc.member)})
				})
			}
			send(b.client, tc.stranger)
			send(b.client, tc.member)
			send(b.director, tc.own)
			expect("with a guard", tc.member, tc.own)
			b.await("the guard has dropped one message", func() error {
				if out := b.in(b.director, "nft list table inet ipvs-ha-sync"); !strings.Contains(out, "counter packets 1 ") {
					return errors.New(out)
				}
				return nil
			})
			guarded(false, guard.Remove)
			send(b.client, tc.stranger)
			expect("after the guard", tc.stranger)
		})
	}
}

// multicast sends a message to a group from an address of a namespace. A message from the director gets
// a TTL of 0, so it stays on its host.
func (b *bench) multicast(ns, from string, to netip.AddrPort) {
	b.t.Helper()
	b.inside(ns, func() error {
		eth0, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		conn, err := net.DialUDP("udp", &net.UDPAddr{IP: net.ParseIP(from)}, &net.UDPAddr{IP: to.Addr().AsSlice(), Port: int(to.Port()), Zone: strconv.Itoa(eth0.Index)})
		if err != nil {
			return err
		}
		defer conn.Close()
		raw, err := conn.SyscallConn()
		if err != nil {
			return err
		}
		if ns == b.director {
			level, option := unix.IPPROTO_IP, unix.IP_MULTICAST_TTL
			if to.Addr().Is6() {
				level, option = unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS
			}
			if ctl := raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), level, option, 0) }); ctl != nil || err != nil {
				return errors.Join(ctl, err)
			}
		}
		_, err = conn.Write([]byte("x"))
		return err
	})
}
