package vip

import (
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// TestKernelOpenSlotLosesNothing changes the fence while packets pass through a slot that stays open. It takes a second
// processor to send one into the middle of a transaction.
func TestKernelOpenSlotLosesNothing(t *testing.T) {
	const open = 2
	permit := func(ids ...slot.ID) func(*slotBench) error {
		return func(s *slotBench) error { return s.f.PermitSlots(equalPermits(time.Hour, ids...)...) }
	}
	shutFirst := func(s *slotBench) error { return s.f.ShutSlots(slot.Of(0)) }
	newVIP := func(s *slotBench) error {
		s.vips[netip.AddrFrom4([4]byte{10, 9, 1, byte(len(s.vips))})] = 1
		return s.f.Cover(s.vips)
	}

	for _, tc := range []struct {
		name   string
		rounds int
		steps  []func(*slotBench) error
	}{
		{"it begins to share a permit", 400, []func(*slotBench) error{permit(0, open), permit(open)}},
		{"the slot whose permit it shares is shut", 200, []func(*slotBench) error{permit(0, open), shutFirst}},
		{"another slot gets an address", 20, []func(*slotBench) error{newVIP}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newBench(t).fenceSlots(NFT, 0, 1, open)
			s.permit(time.Hour, open)
			stop := s.flood(vipsOf(open))

			s.inside(s.director, func() error {
				for i := range tc.rounds * len(tc.steps) {
					if err := tc.steps[i%len(tc.steps)](s); err != nil {
						return err
					}
				}
				return nil
			})

			if sent, lost := stop(); lost != 0 {
				t.Errorf("%d of %d packets were lost", lost, sent)
			}
			s.do(func() error { return shutFirst(s) })
			s.expect("afterwards", open)
		})
	}
}

// flood sends datagrams to and from some VIPs without a pause, until stop is called.
func (b *bench) flood(vips []netip.Addr) (stop func() (sent, lost int)) {
	const closedPort = 9
	var conns []*net.UDPConn
	var peers []netip.AddrPort
	for _, vip := range vips {
		client := b.from(vip)
		b.in(b.client, "ip neigh replace "+vip.String()+" lladdr "+b.mac.String()+" dev eth0 nud permanent")
		b.in(b.director, "ip neigh replace "+client.String()+" lladdr "+b.macOfProbe().String()+" dev eth0 nud permanent")
		for ns, way := range map[string][2]netip.Addr{b.client: {client, vip}, b.director: {vip, client}} {
			b.inside(ns, func() error {
				conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: way[0].AsSlice()})
				conns = append(conns, conn)
				return err
			})
			peers = append(peers, netip.AddrPortFrom(way[1], closedPort))
		}
	}

	var stopped atomic.Bool
	var sending sync.WaitGroup
	count := 0
	sending.Go(func() {
		for done := false; !done; done = stopped.Load() {
			for i, conn := range conns {
				_, _ = conn.WriteToUDPAddrPort([]byte{0}, peers[i]) // a refused one counts as lost
				count++
			}
		}
	})
	end := sync.OnceFunc(func() {
		stopped.Store(true)
		sending.Wait()
		for _, conn := range conns {
			_ = conn.Close()
		}
	})
	b.t.Cleanup(end)

	return func() (sent, lost int) {
		end()
		return count, count - b.reachedClosedPorts(b.director) - b.reachedClosedPorts(b.client)
	}
}

// reachedClosedPorts returns the number of datagrams that a namespace has taken, and had no socket for.
func (b *bench) reachedClosedPorts(ns string) (count int) {
	b.t.Helper()
	for _, field := range strings.Fields(b.in(ns, `awk '/^Udp: [0-9]/ { print $3 } /^Udp6NoPorts/ { print $2 }' /proc/net/snmp /proc/net/snmp6`)) {
		n, err := strconv.Atoi(field)
		if err != nil {
			b.t.Fatal(err)
		}
		count += n
	}
	return count
}
