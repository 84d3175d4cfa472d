package vip

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	bpflink "github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// fencesLeft names the kinds of fences that the director has.
func (b *bench) fencesLeft() string {
	var kinds []string
	if strings.Contains(b.in(b.director, "for i in lo eth0; do tc filter show dev $i ingress; tc filter show dev $i egress; done"), "ipvs-ha") {
		kinds = append(kinds, string(BPF))
	}
	if strings.Contains(b.in(b.director, "nft list tables"), "arp ipvs-ha") {
		kinds = append(kinds, string(NFT))
	}
	return strings.Join(kinds, " ")
}

func (b *bench) generation() (n uint32) {
	b.inside(b.director, func() (err error) {
		var f fence.NFT
		defer f.Close()
		n, err = f.Generation()
		return err
	})
	return n
}

var discard = slog.New(slog.DiscardHandler)

// TestKernelSavedRuleset saves all the agent's tables beside a firewall, and loads them again.
func TestKernelSavedRuleset(t *testing.T) {
	t.Parallel()
	b, all := newBench(t), addresses(both...)
	addrs, macs := []netip.Addr{all[0].Addr(), all[1].Addr()}, []fence.MAC{{2, 0, 0, 0, 0, 1}}
	saved := filepath.Join(t.TempDir(), "nftables.conf")
	b.inside(b.director, func() error {
		var f fence.NFT
		var guard fence.SyncGuard
		defer f.Close()
		defer guard.Close()
		eth0, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		err = errors.Join(
			f.Build(addrs, RealServer{VIPs: addrs, Directors: macs}),
			f.Receive(macs, map[int]netip.Addr{eth0.Index: netip.MustParseAddr("fe80::1")}, time.Minute),
			f.Permit(time.Now().Add(-2*time.Second), time.Minute),
			f.RelayNew(fence.Relay{VIPs: addrs, Ports: []fence.Port{{Interface: "eth0", Index: eth0.Index, MAC: macs[0], Next: macs[0]}}}, time.Minute),
			guard.Build(netip.MustParseAddrPort("224.0.0.81:8848"), addrs),
		)
		b.in(b.director, "nft add table inet firewall; nft list ruleset >"+saved+"; nft flush ruleset; nft -f "+saved+"; nft list table inet firewall")
		if !isGone(f.Check()) || guard.Check() == nil {
			t.Error("a loaded ruleset passes for the agent's own")
		}
		return err
	})
	b.in(b.director, "ip addr add 10.9.0.100/32 dev eth0")
	if b.accepts(addrs[0]) {
		t.Error("a saved permit opens the fence")
	}
	b.in(b.director, "ip addr del 10.9.0.100/32 dev eth0")

	for _, c := range []Config{{Fence: true, Kind: NFT}, {Fence: true, Kind: BPF}, {}} {
		b.keep(c)
		b.k.SetRealServer(RealServer{})
		b.own(time.Minute, all...)
		for _, load := range []string{"nft -f " + saved, "(echo flush ruleset; cat " + saved + ") | nft -f -"} {
			b.in(b.director, load)
			b.await(fmt.Sprintf("%+v without the saved fence", c), func() error {
				if rules := b.in(b.director, "nft list ruleset"); strings.Contains(rules, "server-input") {
					return errors.New(rules)
				}
				return nil
			})
			b.awaitAccepted(addrs[0])
			b.awaitAccepted(addrs[1])
		}
		b.stop()
	}
}

// TestKernelLargeBatches exceeds the default buffers of a netlink socket.
func TestKernelLargeBatches(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	t.Parallel()
	b := newBench(t)
	var addrs []netip.Addr
	for a4, a6 := netip.MustParseAddr("10.8.0.0"), netip.MustParseAddr("2001:db8:8::"); len(addrs) < 14_000; a4, a6 = a4.Next(), a6.Next() {
		addrs = append(addrs, a4, a6)
	}
	b.in(b.director, "for i in $(seq 12); do echo link add many$i type bridge; done | ip -batch -")
	b.inside(b.director, func() error {
		var f fence.NFT
		defer f.Close()
		relay := fence.Relay{VIPs: addrs[:100]}
		interfaces, err := net.Interfaces()
		for _, i := range interfaces {
			relay.Ports = append(relay.Ports, fence.Port{Interface: i.Name, Index: i.Index})
		}
		return errors.Join(err, f.Build(addrs, RealServer{}), f.RelayNew(relay, time.Second), f.Check())
	})
}

// TestKernelBuildDuringLoad makes the fence wait for another program for longer than the timeout of a reply.
func TestKernelBuildDuringLoad(t *testing.T) {
	b := newBench(t)
	b.inside(b.director, func() error {
		var f fence.NFT
		defer f.Close()
		for ranges := 8000; ; ranges += ranges / 2 { // more load until it takes long enough
			for through := b.block(ranges); !isClosed(through); time.Sleep(10 * time.Millisecond) {
				began := time.Now()
				if err := f.Build(nil, RealServer{}); err != nil || time.Since(began) > 2100*time.Millisecond {
					<-through
					return err
				}
			}
		}
	})
}

// TestKernelBPFLeavesNFTablesAlone renews, flushes the ruleset and blocks it, under traffic.
func TestKernelBPFLeavesNFTablesAlone(t *testing.T) {
	b, v := newBench(t), address(vip4)
	b.keep(Config{Fence: true, Kind: Auto})
	b.own(time.Minute, v)
	b.awaitScan()
	before := b.generation()
	for until := time.Minute; until > 58*time.Second; until -= 100 * time.Millisecond { // a shorter lease is renewed at once
		b.own(until, v)
		b.awaitAccepted(v.Addr())
	}
	if after := b.generation(); after != before {
		t.Errorf("%d transactions", after-before)
	}
	b.in(b.director, "nft add table ip other; nft flush ruleset")
	for through := b.block(4000); !isClosed(through); time.Sleep(10 * time.Millisecond) {
		if !b.acceptsWithin(v.Addr(), patience) {
			t.Fatal("a packet was lost")
		}
	}
	if s := b.k.Status(); s.FenceKind != BPF || s.FenceRebuilt+s.FenceLapses > 0 {
		t.Errorf("%+v", s)
	}
}

func TestKernelDeletedFilters(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"tc qdisc del dev eth0 clsact", "tc filter del dev eth0 ingress", "tc filter del dev eth0 egress priority 1"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			b, v := newBench(t), address(vip4)
			b.keep(Config{Fence: true, Kind: Auto})
			b.own(time.Minute, v)
			// Neither of these is a loss.
			b.in(b.director, "tc filter add dev eth0 ingress priority 5 u32 match u32 0 0; tc filter del dev eth0 ingress priority 5")
			b.in(b.director, "ip link add other type bridge")
			b.awaitScan()
			b.in(b.director, "ip link del other; "+command)
			b.status("rebuilt", func(s Status) bool { return s.FenceRebuilt > 0 && s.Fence == FenceOpen })
			b.awaitAccepted(v.Addr())
			b.standby(v)
			b.in(b.director, "ip addr add 10.9.0.100/32 dev eth0")
			if b.accepts(v.Addr()) || b.resolves(v.Addr()) {
				t.Error("a standby accepts a packet, or resolves the VIP")
			}
			if s := b.k.Status(); s.FenceRebuilt != 1 || s.FenceKind != BPF {
				t.Errorf("%+v", s)
			}
		})
	}
}

// TestKernelOtherFilters checks which fence is chosen beside other users of tc, and that their filters stay.
func TestKernelOtherFilters(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, qdisc string
		priority    int
		want        FenceKind
		reason      string
	}{
		{"a later filter", "clsact", 2, BPF, "auto"},
		{"an earlier filter", "clsact", 1, NFT, "eth0: another tc filter (u32, priority 1) runs first"},
		{"the ingress qdisc", "ingress", 2, NFT, "eth0: it has the qdisc ingress"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			b, v := newBench(t), address(vip4)
			b.in(b.director, fmt.Sprintf("tc qdisc add dev eth0 %s; tc filter add dev eth0 ingress priority %d u32 match u32 0 0 flowid 1:1", tc.qdisc, tc.priority))
			if tc.want != BPF {
				b.keep(Config{Fence: true, Kind: BPF}).Set([]Address{v}, boottime.Now()+time.Minute)
				b.status("refused", func(s Status) bool {
					return s.ErrorCount > 0 && strings.Contains(s.Errors[0].Message, tc.reason) && !s.Owner
				})
				b.stop()
				if left := b.fencesLeft(); left != string(NFT) {
					t.Errorf("a keeper that could not finish the fence leaves %q", left)
				}
			}
			b.keep(Config{Fence: true, Kind: Auto})
			b.own(time.Minute, v)
			b.awaitAccepted(v.Addr())
			if s := b.k.Status(); s.FenceKind != tc.want || !strings.Contains(s.FenceReason, tc.reason) || b.fencesLeft() != string(tc.want) {
				t.Errorf("%s, because %s; the host has %q", s.FenceKind, s.FenceReason, b.fencesLeft())
			}
			b.stop()
			b.inside(b.director, func() error { return Release(b.dir) })
			if filters := b.in(b.director, "tc filter show dev eth0 ingress"); !strings.Contains(filters, "u32") || b.fencesLeft() != "" {
				t.Errorf("after the release: %s", filters)
			}
		})
	}
}

// TestKernelEarlierProgram attaches a program that accepts all packets before the owner's filter sees them.
func TestKernelEarlierProgram(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	t.Parallel()
	b, v := newBench(t), address(vip4)
	b.keep(Config{Fence: true, Kind: Auto})
	b.own(time.Minute, v)
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()}})
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	var attached bpflink.Link
	b.inside(b.director, func() error {
		eth0, failed := net.InterfaceByName("eth0")
		if failed == nil {
			attached, err = bpflink.AttachTCX(bpflink.TCXOptions{Interface: eth0.Index, Program: program, Attach: ebpf.AttachTCXIngress})
		}
		return failed
	})
	if errors.Is(err, ebpf.ErrNotSupported) {
		testenv.Skip(t, "needs Linux 6.6")
	} else if err != nil {
		t.Fatal(err)
	}
	defer attached.Close()
	b.status("the other fence", func(s Status) bool {
		return s.FenceKind == NFT && strings.Contains(s.FenceReason, "tcx") && s.Fence == FenceOpen
	})
	b.awaitAccepted(v.Addr())
	b.standby(v)
	b.in(b.director, "ip addr add 10.9.0.100/32 dev eth0")
	if b.accepts(v.Addr()) {
		t.Error("a standby accepts a packet")
	}
}

// TestKernelCapabilities builds the fence with the capabilities that it needs, and without one of them.
func TestKernelCapabilities(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	t.Parallel()
	for want, capabilities := range map[FenceKind]uint64{BPF: 1<<unix.CAP_NET_ADMIN | 1<<unix.CAP_BPF, NFT: 1 << unix.CAP_NET_ADMIN} {
		b := newBench(t)
		b.inside(b.director, func() error {
			set := [2]unix.CapUserData{{Effective: uint32(capabilities), Permitted: uint32(capabilities)}, {Effective: uint32(capabilities >> 32), Permitted: uint32(capabilities >> 32)}}
			if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &set[0]); err != nil { // applies to this thread
				return err
			}
			f, err := openFences(Auto, discard, func() {})
			if err != nil {
				return err
			}
			defer f.Close()
			err = f.BuildSlots(fence.Slots{address(vip4).Addr(): 0}, RealServer{})
			if f.kind != want || want == NFT && !strings.Contains(f.reason, "CAP_BPF") {
				t.Errorf("%s, because %s; want %s", f.kind, f.reason, want)
			}
			return err
		})
	}
}

// TestKernelChangeOfFence starts a keeper after the crash of one with another fence, and without its ownership
// record. The address that is left must stay blocked.
func TestKernelChangeOfFence(t *testing.T) {
	t.Parallel()
	for _, change := range [][2]FenceKind{{NFT, BPF}, {BPF, NFT}, {BPF, BPF}, {BPF, noFence}} {
		t.Run(fmt.Sprint(change), func(t *testing.T) {
			t.Parallel()
			b, v := newBench(t), address(vip4)
			b.inside(b.director, func() error {
				f, err := openFences(change[0], discard, func() {})
				if err != nil {
					return err
				}
				defer f.Close()
				return f.BuildSlots(fence.Slots{v.Addr(): 0}, RealServer{})
			})
			b.in(b.director, "ip addr add 10.9.0.100/32 dev eth0 valid_lft 5 preferred_lft 5")
			b.keep(Config{Fence: change[1] != noFence, Kind: change[1]})
			for change[1] != noFence {
				built := b.k.Status().Fence == FenceShut
				if b.acceptsWithin(v.Addr(), time.Millisecond) || built && b.accepts(v.Addr()) {
					t.Fatal("a packet passed during the change")
				}
				if built {
					break
				}
			}
			b.in(b.director, "ip addr del 10.9.0.100/32 dev eth0 || true")
			b.own(time.Minute, v)
			b.awaitAccepted(v.Addr())
			if left, want := b.fencesLeft(), strings.TrimSuffix(string(change[1]), "off"); left != want {
				t.Errorf("the host has %q, want %q", left, want)
			}
			b.stop()
			if left := b.fencesLeft(); strings.Contains(left, string(BPF)) {
				t.Errorf("a stopped keeper leaves %q, which an older release cannot remove", left)
			}
		})
	}
}
