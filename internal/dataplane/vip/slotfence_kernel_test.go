package vip

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/bpffence"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// A bareFence is a fence of either kind without a Keeper.
type bareFence interface {
	BuildSlots(fence.Slots, RealServer) error
	Cover(fence.Slots) error
	Admit(RealServer) error
	PermitSlots(...fence.Permit) error
	ShutSlots(slot.Set) error
	ReceiveSlot(slot.ID, []fence.MAC, map[int]netip.Addr, time.Duration) error
	Check() error
	Close()
}

// slotBench is a director that has the addresses of vipsOf behind a bareFence.
type slotBench struct {
	*bench
	f    bareFence
	vips fence.Slots
}

// vipsOf returns the two VIPs that begin in a slot.
func vipsOf(id slot.ID) []netip.Addr {
	return []netip.Addr{netip.AddrFrom4([4]byte{10, 9, 0, 100 + byte(id)}), netip.MustParseAddr(fmt.Sprint("2001:db8::", 100+int(id)))}
}

func (b *bench) fenceSlots(kind FenceKind, ids ...slot.ID) *slotBench {
	s := &slotBench{bench: b, f: &fence.NFT{}, vips: fence.Slots{}}
	var script string
	for _, id := range ids {
		v := vipsOf(id)
		s.vips[v[0]], s.vips[v[1]] = id, id
		script += fmt.Sprintf("ip addr add %s dev eth0; ip addr add %s dev eth0 nodad preferred_lft 0\n", v[0], v[1])
	}
	b.in(b.director, script)
	for _, id := range ids {
		b.awaitDelivered(address(vipsOf(id)[1].String() + "/128@eth0"))
	}
	if kind == BPF {
		b.inside(b.director, func() (err error) { s.f, err = bpffence.Open(); return err })
	}
	b.t.Cleanup(s.f.Close)
	s.do(func() error { return s.f.BuildSlots(s.vips, RealServer{}) })
	return s
}

// do changes the fence, which must be complete afterwards, also when Check has to read it.
func (s *slotBench) do(change func() error) {
	s.t.Helper()
	s.inside(s.director, func() error {
		var other fence.NFT
		defer other.Close()
		return errors.Join(change(), other.EndRelays(slot.Of(9)), s.f.Check())
	})
}

// permit gives equal permits to some slots.
func (s *slotBench) permit(d time.Duration, ids ...slot.ID) {
	s.t.Helper()
	permits := equalPermits(d, ids...)
	s.do(func() error { return s.f.PermitSlots(permits...) })
}

func equalPermits(d time.Duration, ids ...slot.ID) (permits []fence.Permit) {
	end := time.Now().Add(d)
	for _, id := range ids {
		permits = append(permits, fence.Permit{Slot: id, End: end, Lasts: d})
	}
	return permits
}

func (s *slotBench) shut(ids ...slot.ID) {
	s.t.Helper()
	s.do(func() error { return s.f.ShutSlots(slot.Of(ids...)) })
}

// move puts the VIPs that began in one slot into another.
func (s *slotBench) move(of, to slot.ID) {
	s.t.Helper()
	for _, a := range vipsOf(of) {
		s.vips[a] = to
	}
	s.do(func() error { return s.f.Cover(s.vips) })
}

// expect checks that the director takes packets for exactly the VIPs that began in these slots. A veth delivers a packet
// before the sender's call returns, so a refusal needs no long wait.
func (s *slotBench) expect(when string, open ...slot.ID) {
	s.t.Helper()
	shut := maps.Clone(s.vips)
	for _, id := range open {
		for _, a := range vipsOf(id) {
			delete(shut, a)
			if !s.acceptsWithin(a, patience) {
				s.t.Fatalf("%s: %s is shut", when, a)
			}
		}
	}
	for a := range shut {
		if s.acceptsWithin(a, 20*time.Millisecond) {
			s.t.Errorf("%s: %s is open", when, a)
		}
	}
}

// sends reports whether a datagram from a VIP leaves the director.
func (s *slotBench) sends(from netip.Addr, within time.Duration) bool {
	message := fmt.Sprint("from ", from, time.Now())
	s.inside(s.director, func() error {
		conn, err := net.DialUDP("udp", &net.UDPAddr{IP: from.AsSlice()}, &net.UDPAddr{IP: s.from(from).AsSlice(), Port: port})
		if err != nil {
			return err
		}
		_, _ = conn.Write([]byte(message)) // the fence may refuse it
		return conn.Close()
	})
	return s.hear(within, func(f []byte) bool { return strings.Contains(string(f), message) })
}

func eachBareFence(t *testing.T, test func(t *testing.T, kind FenceKind)) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	eachFence(t, func(t *testing.T, c Config) {
		t.Parallel()
		test(t, c.Kind)
	})
}

// TestKernelSlotsOpenAndShut checks each thing that a fence blocks, with one slot open and one shut.
func TestKernelSlotsOpenAndShut(t *testing.T) {
	eachBareFence(t, func(t *testing.T, kind FenceKind) {
		b := newBench(t)
		container := b.listen(b.addContainer(), 8080)
		b.in(b.director, `nft 'table inet docker { chain in { type nat hook prerouting priority dstnat;
			ip daddr 10.9.0.96/27 udp dport 8080 dnat ip to 172.17.0.2; ip6 daddr 2001:db8::100/120 udp dport 8080 dnat ip6 to fd17::2; }; }'`)
		s := b.fenceSlots(kind, 0, 1)
		s.permit(time.Hour, 0, 1)
		for a := range s.vips {
			b.in(b.client, fmt.Sprintf("ip neigh replace %s lladdr %s dev eth0 nud permanent", a, b.mac))
			b.awaitReached("the container of the owner", b.client, a, container)
		}
		s.shut(0)
		s.expect("with one slot", 1)
		for i, open := range vipsOf(1) {
			shut := vipsOf(0)[i]
			b.awaitResolved(open)
			b.awaitReached("the container", b.client, open, container)
			b.awaitReached("a program on the host", b.director, open, b.socket)
			if !s.sends(open, patience) {
				t.Errorf("the host cannot send from %s", open)
			}
			for what, does := range map[string]bool{
				"resolves": b.resolves(shut), "sends from": s.sends(shut, 50*time.Millisecond),
				"translates": b.reaches(b.client, shut, container), "serves itself on": b.reaches(b.director, shut, b.socket),
			} {
				if does {
					t.Errorf("the host %s %s", what, shut)
				}
			}
		}

		// The client's namespace becomes the owner of the shut slot.
		b.in(b.director, `ip addr del 10.9.0.100/32 dev eth0; ip addr del 2001:db8::100/128 dev eth0
			sysctl -qw net.ipv6.conf.eth0.proxy_ndp=1 net.ipv6.neigh.eth0.proxy_delay=0; ip neigh add proxy 2001:db8::100 dev eth0`)
		if b.resolves(vipsOf(0)[1]) {
			t.Error("the host advertises a shut VIP from another address")
		}
		for _, a := range vipsOf(0) {
			if b.reaches(b.client, a, container) {
				t.Errorf("the container serves %s without the address", a)
			}
		}
		b.in(b.director, "ip neigh del proxy 2001:db8::100 dev eth0")
		b.in(b.client, `ip addr add 10.9.0.100/32 dev eth0; ip addr add 2001:db8::100/128 dev eth0 nodad
			ip route add default via 10.9.0.11; ip route add default via 2001:db8::11`)
		owner := b.listen(b.client, port)
		for _, a := range vipsOf(0) {
			b.awaitReached("the other owner", b.director+"-container", a, owner)
		}
	})
}

// TestKernelSlotsChange changes the permits, and the slots of addresses.
func TestKernelSlotsChange(t *testing.T) {
	eachBareFence(t, func(t *testing.T, kind FenceKind) {
		s := newBench(t).fenceSlots(kind, 0, 1, 32)
		s.expect("at first")
		s.permit(time.Hour, 0, 1, 32)
		s.expect("with all permits", 0, 1, 32)
		s.shut(0)
		s.expect("without the first of equal permits", 1, 32)
		s.permit(time.Hour, 0)
		s.do(func() error { return s.f.PermitSlots(fence.Permit{Slot: 1, End: time.Now(), Lasts: time.Hour}) })
		s.expect("after the end of a permit", 0, 32)
		s.do(func() error {
			return s.f.PermitSlots(fence.Permit{Slot: 1, End: time.Now().Add(time.Hour), Lasts: fence.MinPermit})
		})
		s.await("the end of a permit whose wall clock is set back", func() error {
			if s.acceptsWithin(vipsOf(1)[0], 50*time.Millisecond) {
				return errors.New("still open")
			}
			return nil
		})
		s.permit(time.Hour, 0, 1, 32, slot.Waiting)
		s.move(1, slot.Waiting)
		s.expect("while an address waits", 0, 32)
		s.move(1, 2)
		s.expect("in a new slot", 0, 32)
		s.move(1, 0)
		s.move(32, 0)
		s.expect("without groups", 0, 1, 32)
		s.move(32, 2)
		s.expect("with a first group", 0, 1)
		s.do(func() error { return s.f.BuildSlots(s.vips, RealServer{}) })
		s.permit(time.Hour, 2)
		s.expect("after a new build", 32)
	})
}

// TestKernelSlotsAtTheLimits gives each slot a permit of its own, and fills the slots with the longest keys.
func TestKernelSlotsAtTheLimits(t *testing.T) {
	eachBareFence(t, func(t *testing.T, kind FenceKind) {
		s := newBench(t).fenceSlots(kind, 31, 32)
		all, a := maps.Clone(s.vips), netip.MustParseAddr("2001:db8:1::")
		var permits []fence.Permit
		for id := range allSlots.All() {
			permits = append(permits, fence.Permit{Slot: id, End: time.Now().Add(time.Hour + time.Duration(id)), Lasts: time.Hour})
			for range 64 {
				all[a], a = id, a.Next()
			}
		}
		s.do(func() error { return errors.Join(s.f.BuildSlots(all, RealServer{}), s.f.PermitSlots(permits...)) })
		s.expect("with all permits", 31, 32)
		all[a] = slot.Waiting
		s.do(func() error { return errors.Join(s.f.Cover(all), s.f.ShutSlots(allSlots.With(32, false))) })
		s.expect("with the last permit", 32)
	})
}

// TestKernelSlotsAdmit checks which packets of another director a shut slot takes. The client plays that director.
func TestKernelSlotsAdmit(t *testing.T) {
	eachBareFence(t, func(t *testing.T, kind FenceKind) {
		s := newBench(t).fenceSlots(kind, 0, 1, 2)
		client := []fence.MAC{fence.MAC(s.macOfProbe())}
		receive := func(id slot.ID, from []fence.MAC) {
			s.do(func() error {
				eth0, err := net.InterfaceByName("eth0")
				if err != nil {
					return err
				}
				return s.f.ReceiveSlot(id, from, map[int]netip.Addr{eth0.Index: netip.MustParseAddr("2001:db8::11")}, time.Hour)
			})
		}
		receive(1, client)
		receive(2, []fence.MAC{{2, 0, 0, 0, 0, 1}})
		s.expect("while two directors relay", 1)
		for i, a := range vipsOf(1) {
			if !s.sends(a, patience) || s.sends(vipsOf(0)[i], 50*time.Millisecond) || s.resolves(a) {
				t.Errorf("the host must answer from %s and no other slot, without resolving it", a)
			}
		}
		s.shut(2)
		s.move(2, 3)
		s.expect("after changes of other slots", 1)
		s.shut(1)
		s.expect("after the move")

		s.permit(time.Hour, 0)
		s.do(func() error { return s.f.Admit(RealServer{VIPs: vipsOf(1), Directors: client}) })
		s.move(2, 2)
		s.expect("on a real server", 0, 1)
		s.do(func() error { return s.f.Admit(RealServer{VIPs: vipsOf(1)}) })
		s.expect("from a client of a real server", 0)
	})
}

// TestKernelSlotsInNFTables checks what other programs find in nftables, and may do with it.
func TestKernelSlotsInNFTables(t *testing.T) {
	t.Parallel()
	s := newBench(t).fenceSlots(NFT, 0, 1, 2)
	saved := filepath.Join(t.TempDir(), "nftables.conf")
	s.permit(time.Hour, 1, 2)
	s.in(s.director, "nft list ruleset >"+saved)
	s.shut(2)
	s.in(s.director, "nft -f "+saved)
	s.expect("with the saved rules of a slot that shared a permit", 1)
	s.in(s.director, "nft flush ruleset; nft -f "+saved)
	s.inside(s.director, func() error {
		if !isGone(s.f.Check()) {
			t.Error("a loaded ruleset passes for the agent's own")
		}
		return nil
	})

	s.do(func() error { return s.f.BuildSlots(s.vips, RealServer{}) })
	s.permit(time.Hour, 1, 2)
	s.inside(s.director, func() error {
		var next fence.NFT
		defer next.Close()
		return next.Shut()
	})
	s.expect("after another process has shut the fence")

	s.move(1, 0)
	s.move(2, 0)
	if left := regexp.MustCompile(`(group|lease|permit)-\d+|vmap`).FindString(s.in(s.director, "nft list ruleset")); left != "" {
		t.Errorf("a fence without groups has %s", left)
	}
}

// TestKernelSlotsCrossOver lets two directors relay a slot to each other at the same time.
func TestKernelSlotsCrossOver(t *testing.T) {
	eachBareFence(t, func(t *testing.T, kind FenceKind) {
		p := newPair(t)
		hosts, names := []*slotBench{p.fenceSlots(kind, 1, 2), p.next.fenceSlots(kind, 1, 2)}, []string{"11", "12"}
		for i, from := range hosts {
			id, to := slot.ID(i+1), hosts[1-i]
			from.permit(time.Hour, id)
			to.do(func() error {
				eth0, err := net.InterfaceByName("eth0")
				if err != nil {
					return err
				}
				return to.f.ReceiveSlot(id, []fence.MAC{fence.MAC(from.mac)}, map[int]netip.Addr{eth0.Index: netip.MustParseAddr("2001:db8::" + names[1-i])}, time.Hour)
			})
			from.do(func() error {
				var f fence.NFT
				defer f.Close()
				eth0, err := net.InterfaceByName("eth0")
				if err != nil {
					return err
				}
				r := fence.Relay{VIPs: vipsOf(id), Ports: []fence.Port{{Interface: "eth0", Index: eth0.Index, MAC: fence.MAC(from.mac), Next: fence.MAC(to.mac)}}}
				return errors.Join(f.RelayNewOf(id, r, time.Hour), f.RelayAllOf(id, r.VIPs, time.Hour), f.TryRelay(), f.RelayNewOf(3, fence.Relay{}, time.Hour))
			})
			from.shut(id)
			for _, a := range vipsOf(id) {
				p.in(p.client, fmt.Sprintf("ip neigh replace %s lladdr %s dev br0 nud permanent", a, from.mac))
			}
		}
		for i := range hosts {
			for _, a := range vipsOf(slot.ID(i + 1)) {
				p.await("a relayed connection to "+a.String(), func() error {
					conn, err := p.connect(a)
					if err != nil {
						return err
					}
					defer conn.Close()
					if got := ask(conn); got != names[1-i] {
						t.Errorf("%s answers on %s", got, a)
					}
					return nil
				})
			}
		}
		p.in(p.director, "rules=$(nft list ruleset); nft flush ruleset; echo \"$rules\" | nft -f -")
		p.inside(p.director, func() error {
			var f fence.NFT
			defer f.Close()
			if left, err := f.RelaysLeft(); len(left) != 2 || left[1] < time.Minute || left[3] != 0 {
				t.Errorf("another process finds the relays %v: %v", left, err)
			}
			return f.EndRelay()
		})
		if left := p.in(p.director, "nft list tables netdev"); strings.Contains(left, "relay") {
			t.Errorf("left after the end: %s", left)
		}
	})
}

// TestKernelSlotsReplyStaysWithHeir lets a director relay a client's flow to the host that then sends it a reply for that
// client. Both would pass such a reply to and fro if they relayed slots to each other.
func TestKernelSlotsReplyStaysWithHeir(t *testing.T) {
	t.Parallel()
	b, v := newBench(t), vipsOf(1)[0]
	relay := func(next fence.MAC) (relayed bool) {
		b.inside(b.director, func() error {
			var f fence.NFT
			defer f.Close()
			eth0, err := net.InterfaceByName("eth0")
			if err != nil {
				return err
			}
			r := fence.Relay{VIPs: []netip.Addr{v}, Ports: []fence.Port{{Interface: "eth0", Index: eth0.Index, MAC: fence.MAC(b.mac), Next: next}}}
			return errors.Join(f.RelayNewOf(1, r, time.Hour), f.RelayAllOf(1, r.VIPs, time.Hour))
		})
		b.in(b.director, fmt.Sprintf("nft add element netdev ipvs-ha-relay-1 moved4 '{ 10.9.0.11 . %d . udp }'", port))
		return !b.accepts(netip.MustParseAddr("10.9.0.11"))
	}
	if !relay(fence.MAC{2, 0, 0, 0, 0, 1}) {
		t.Error("a real server's reply is not relayed")
	}
	if relay(fence.MAC(b.macOfProbe())) {
		t.Error("a reply goes back to the director that has relayed it")
	}
}
