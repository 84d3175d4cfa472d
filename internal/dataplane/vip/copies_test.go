package vip

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// wantOnly checks that the keeper has one fault, and that this leaves the director eligible.
func wantOnly(t *testing.T, k *Keeper, code fault.Code) {
	t.Helper()
	if list := k.Status().Errors; len(list) != 1 || list[0].Code != code || code.Rule().Class != 0 || code.Rule().Hinders {
		t.Errorf("want only %s: %v", code, list)
	}
}

// TestCopyOfAVIP adds the VIP as amazon-ec2-net-utils and nm-cloud-setup do, to a standby that then takes over.
func TestCopyOfAVIP(t *testing.T) {
	for copied, stays := range map[string]bool{vip4: false, "10.9.0.100/24@eth0": true} {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			all := addresses(vip4)
			k.Set(all, 0)
			time.Sleep(time.Second)
			h.byHand(copied)
			h.changed()
			time.Sleep(time.Second)
			if wantOnly(t, k, fault.VIPCopied); h.open("10.9.0.100") || !h.has(copied) || len(k.Status().Addresses) != 2 {
				t.Errorf("%s on a standby: %+v", copied, k.Status())
			}
			k.Set(all, h.now()+time.Minute)
			time.Sleep(time.Second)
			if s := k.Status(); !s.Owner || s.HeldCount != 1 || !h.open("10.9.0.100") {
				t.Errorf("%s on an owner: %+v", copied, s)
			}
			k.Set(all, 0)
			time.Sleep(time.Second)
			if h.open("10.9.0.100") || h.has(vip4) || h.has(copied) != stays {
				t.Errorf("%s on the former owner: %+v", copied, k.Status())
			}
		})
	}
}

// TestVIPMadePermanent checks that the owner's VIP leaves with the lease, even without a fence.
func TestVIPMadePermanent(t *testing.T) {
	for _, wait := range []time.Duration{0, time.Second} {
		bubble(t, func(h *fakeHost, _ string) { h.fenceless = true }, func(h *fakeHost, k *Keeper) {
			own(h, k, time.Minute, addresses(vip4)...)
			time.Sleep(time.Second)
			h.byHand(vip4)
			h.changed()
			if time.Sleep(wait); wait > 0 {
				wantOnly(t, k, fault.VIPReclaimed)
				h.mu.Lock()
				if h.addresses[address(vip4)].IsZero() {
					t.Error("the VIP would outlast a crash")
				}
				h.mu.Unlock()
			}
			k.Set(addresses(vip4), 0)
			time.Sleep(reclaimNote + 2*time.Second)
			if h.has(vip4) || k.Status().ErrorCount > 0 {
				t.Errorf("after %v: %+v", wait, k.Status())
			}
		})
	}
}

// TestKernelReleaseBehindFence stops an owner beside nm-cloud-setup.
func TestKernelReleaseBehindFence(t *testing.T) {
	b := newBench(t)
	v := address(vip4)
	b.keep(Config{Fence: true})
	b.standby(v)
	b.own(time.Hour, v)
	b.in(b.director, "ip addr add 10.9.0.100/24 dev eth0")
	b.awaitAccepted(v.Addr())
	b.stop()
	b.inside(b.director, func() error { return ReleaseBehindFence(b.dir) })
	if b.accepts(v.Addr()) {
		t.Error("the released host accepts packets for the VIP")
	}
	b.in(b.director, "ip addr del 10.9.0.100/24 dev eth0")
	b.inside(b.director, func() error { return ReleaseBehindFence(b.dir) })
	b.in(b.director, "ip addr add 10.9.0.100/24 dev eth0")
	b.awaitAccepted(v.Addr())
}

// TestKernelUselessIPv6Copy gives a standby a copy beside which the kernel has no room for the VIP.
func TestKernelUselessIPv6Copy(t *testing.T) {
	t.Parallel()
	for name, form := range map[string]string{"with a subnet": "/64 dev eth0 nodad", "tentative": "/128 dev eth0"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, v := newBench(t), address(vip6)
			b.keep(Config{Fence: true})
			b.standby(v)
			b.awaitScan() // the fence covers the VIP
			b.standby(v)
			b.in(b.director, "sysctl -qw net.ipv6.conf.eth0.accept_dad=1 net.ipv6.conf.eth0.dad_transmits=1000; ip addr add "+v.Addr().String()+form)
			b.awaitScan()
			if wantOnly(t, b.k, fault.VIPCopied); b.accepts(v.Addr()) {
				t.Error("the standby accepts packets for the VIP")
			}
			b.own(time.Minute, v)
			b.awaitAccepted(v.Addr())
			b.standby(v)
			if left := b.in(b.director, "ip -6 addr show to "+v.Addr().String()); left != "" {
				t.Errorf("the former owner has %s", left)
			}
		})
	}
}

// TestOnlyIPv6AddressOfASubnetStays: the host would lose its route to the subnet.
func TestOnlyIPv6AddressOfASubnetStays(t *testing.T) {
	v := address(vip6)
	started := policy{recorded: map[Address]bool{v: true}, covered: fence.Slots{v.Addr(): 0}, hops: map[netip.Addr]bool{}}
	for own, displaced := range map[string]int{"2001:db8::11/64": 1, "2001:db8:7::11/64": 0} {
		h := host.Snapshot{Links: map[string]host.Link{"eth0": {Name: "eth0", Index: 2, Up: true, Carrier: true}}}
		for _, p := range []string{own, "2001:db8::100/64"} {
			h.Addresses = append(h.Addresses, host.Address{Prefix: netip.MustParsePrefix(p), Index: 2, Lifetime: host.Forever})
		}
		if p := makePlan(h, []Address{v}, allSlots, started); len(p.displace) != displaced || len(p.add) != displaced || len(p.problems) != 1 {
			t.Errorf("beside %s: %+v", own, p)
		}
	}
}
