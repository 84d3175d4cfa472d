package vip

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

var both = []string{vip4, vip6}

func TestKernelOwnerOnly(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	t.Parallel()
	eachFenceAndFamily(t, func(t *testing.T, fenced Config, v Address) {
		b := newBench(t)
		b.keep(fenced)
		b.standby(v)
		// The fence must work even if the VIP is configured by mistake.
		b.in(b.director, "ip addr add "+v.Prefix.String()+" dev eth0 $(test "+fmt.Sprint(v.Addr().Is4())+" = true || echo nodad)")
		if b.accepts(v.Addr()) {
			t.Error("a standby accepts a packet")
		}
		if b.resolves(v.Addr()) {
			t.Error("a standby announces the VIP")
		}
		b.awaitAccepted(b.own11(v)) // shows that the probe works
		b.awaitResolved(b.own11(v))
		b.in(b.director, "ip addr del "+v.Prefix.String()+" dev eth0")
		b.status("the address is free", func(s Status) bool { return s.ErrorCount == 0 })
		b.own(time.Minute, v)
		b.awaitAccepted(v.Addr())
		b.awaitResolved(v.Addr())
		b.k.Set([]Address{v}, 0)
		b.status("standby", func(s Status) bool { return s.Fence == FenceShut && s.HeldCount == 0 })
		if b.accepts(v.Addr()) {
			t.Error("a director accepts a packet after it stopped being the owner")
		}
	})
}

// own11 returns the director's own address in the family of v.
func (b *bench) own11(v Address) netip.Addr {
	if v.Addr().Is4() {
		return netip.MustParseAddr("10.9.0.11")
	}
	return netip.MustParseAddr("2001:db8::11")
}

// TestKernelEndsOnTime finds the last packet that is accepted after a keeper gets no more renewals.
// TestKernelLastPermit does the same for a keeper that is stopped or killed.
func TestKernelEndsOnTime(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	eachFenceAndFamily(t, func(t *testing.T, fenced Config, v Address) {
		b := newBench(t)
		b.keep(fenced)
		b.standby(v)
		b.own(time.Minute, v)
		until := boottime.Now() + 400*time.Millisecond
		b.k.Set([]Address{v}, until)
		b.passesUntil(v, until, timing.FenceLateness, nil)
		b.status("standby", func(s Status) bool { return !s.Owner && s.HeldCount == 0 })
	})
}

// passesUntil sends packets until long after until and after done is closed. It fails unless
// packets pass before until and none passes later than late after it.
func (b *bench) passesUntil(v Address, until, late time.Duration, done <-chan struct{}) {
	b.t.Helper()
	var first, last time.Duration // when the first and the last accepted packet were sent
	for end := until + 500*time.Millisecond; boottime.Now() < end; {
		at := boottime.Now()
		if b.acceptsWithin(v.Addr(), 50*time.Millisecond) {
			last = at
			if first == 0 {
				first = at
			}
		}
		if until-at > 50*time.Millisecond { // only the end needs packets without a pause
			time.Sleep(5 * time.Millisecond)
		}
		select {
		case <-done:
			end, done = max(end, boottime.Now()+500*time.Millisecond), nil
		default:
			if done != nil {
				end = max(end, boottime.Now()+time.Second)
			}
		}
	}
	if first == 0 || last > until+late {
		b.t.Errorf("accepted: from %v to %v before the end", until-first, until-last)
	}
	b.t.Logf("the last packet that was accepted was sent %v before the end", until-last)
}

// TestKernelAdvertisementFromAnotherAddress sends advertisements as a proxy does. The kernel itself
// sends them from the VIP.
func TestKernelAdvertisementFromAnotherAddress(t *testing.T) {
	eachFence(t, func(t *testing.T, fenced Config) {
		b := newBench(t)
		v := address(vip6)
		b.keep(fenced)
		b.standby(v)
		advertised := func(target netip.Addr) bool {
			b.inside(b.director, func() error {
				conn, err := net.ListenPacket("ip6:ipv6-icmp", "2001:db8::11")
				if err != nil {
					return err
				}
				defer conn.Close()
				raw, err := conn.(*net.IPConn).SyscallConn()
				if err != nil {
					return err
				}
				if ctl := raw.Control(func(fd uintptr) {
					err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, rawip.NeighbourHops)
				}); ctl != nil {
					return ctl
				}
				if err == nil {
					message := append([]byte{rawip.NeighbourAdvertisement, 0, 0, 0, 0x20, 0, 0, 0}, target.AsSlice()...)
					_, _ = conn.WriteTo(message, &net.IPAddr{IP: netip.IPv6LinkLocalAllNodes().AsSlice(), Zone: "eth0"}) // EPERM if the fence drops it
				}
				return err
			})
			return b.hear(500*time.Millisecond, func(f []byte) bool {
				addr, _, ok := rawip.ParseAnnouncement(f)
				return ok && addr == target
			})
		}
		if advertised(v.Addr()) {
			t.Error("a standby advertises the VIP")
		}
		if !advertised(netip.MustParseAddr("2001:db8::55")) {
			t.Error("another address is not advertised: the test sees nothing")
		}
	})
}

// TestKernelRenewalLosesNothing renews the permit under traffic.
func TestKernelRenewalLosesNothing(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	eachFence(t, func(t *testing.T, fenced Config) {
		b := newBench(t)
		v := address(vip4)
		b.keep(fenced)
		b.standby(v)
		b.own(3*time.Second, v)
		lost := 0
		for range 300 {
			b.k.Set([]Address{v}, boottime.Now()+3*time.Second)
			if !b.accepts(v.Addr()) {
				lost++
			}
		}
		if lost > 0 {
			t.Errorf("%d of 300 packets lost", lost)
		}
	})
}

// TestKernelBeforeIPVS counts the packets that reach IPVS.
func TestKernelBeforeIPVS(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.EachKernel)
	eachFence(t, func(t *testing.T, fenced Config) {
		b := newBench(t)
		v := address(vip4)
		b.in(b.director, "ipvsadm -A -u 10.9.0.100:7788; ipvsadm -a -u 10.9.0.100:7788 -r 10.9.0.200:7788 -g")
		b.keep(fenced)
		b.standby(v)
		b.in(b.director, "ip addr add 10.9.0.100/32 dev eth0")
		b.in(b.client, "ip neigh replace 10.9.0.100 lladdr "+b.mac.String()+" dev eth0 nud permanent")
		udp := func() {
			b.inside(b.client, func() error {
				conn, err := net.Dial("udp", "10.9.0.100:7788")
				if err != nil {
					return err
				}
				defer conn.Close()
				_, err = conn.Write([]byte("x"))
				return err
			})
		}
		for range 10 {
			udp()
		}
		b.awaitAccepted(b.own11(v)) // later than the packets above
		if n := b.processed(); n != 0 {
			t.Errorf("IPVS saw %d packets on a standby", n)
		}
		b.in(b.director, "ip addr del 10.9.0.100/32 dev eth0")
		b.own(time.Minute, v)
		b.await("packets at IPVS on the owner", func() error {
			udp()
			if b.processed() == 0 {
				return errors.New("none")
			}
			return nil
		})
	})
}

func TestKernelFlushedRuleset(t *testing.T) {
	t.Parallel()
	for _, command := range []string{
		"nft flush ruleset",
		"nft flush chain inet ipvs-ha prerouting",
		"nft flush chain inet ipvs-ha to-vip",
		"nft add table inet ipvs-ha '{ flags dormant; }'",
		"nft flush chain arp ipvs-ha output",
		"nft flush set inet ipvs-ha vips4",
	} {
		t.Run(command, func(t *testing.T) {
			b := newBench(t)
			v := address(vip4)
			b.keep(Config{Fence: true})
			b.standby(v)
			b.own(time.Minute, v)
			drops := strings.Count(b.in(b.director, "nft list ruleset"), "drop")
			b.in(b.director, "nft add table ip other; nft add chain ip other c") // an unrelated change
			b.in(b.director, command)
			b.status("rebuilt", func(s Status) bool { return s.FenceRebuilt == 1 && s.Fence == FenceOpen && s.Owner })
			rules := b.in(b.director, "nft list ruleset")
			if strings.Count(rules, "drop") != drops || !strings.Contains(rules, "10.9.0.100") {
				t.Errorf("rebuilt:\n%s", rules)
			}
			b.awaitAccepted(v.Addr())
			b.k.Set([]Address{v}, 0)
			b.status("standby", func(s Status) bool { return s.Fence == FenceShut && s.HeldCount == 0 })
			b.in(b.director, "ip addr add 10.9.0.100/32 dev eth0")
			if b.accepts(v.Addr()) {
				t.Error("a standby accepts a packet")
			}
			if n := b.k.Status().FenceRebuilt; n != 1 {
				t.Errorf("rebuilt %d times, want once", n)
			}
		})
	}
}

// TestKernelFlushAfterAShut checks that another program's change is noticed after Shut was called
// twice. The second call changes nothing, and the kernel does not count it as a generation.
func TestKernelFlushAfterAShut(t *testing.T) {
	b := newBench(t)
	b.inside(b.director, func() error {
		var f fence.NFT
		defer f.Close()
		for _, do := range []func() error{func() error { return f.Build([]netip.Addr{netip.MustParseAddr("10.9.0.100")}, RealServer{}) }, f.Check, f.Shut} {
			if err := do(); err != nil {
				return err
			}
		}
		b.in(b.director, "nft flush ruleset")
		if err := f.Check(); !isGone(err) {
			t.Errorf("check: %v", err)
		}
		return nil
	})
}

// TestKernelFenceOff shows that packets pass without a fence.
func TestKernelFenceOff(t *testing.T) {
	b := newBench(t)
	v := address(vip4)
	b.keep(Config{Fence: true})
	b.standby(v)
	b.stop()
	b.keep(Config{})
	b.k.Set([]Address{v}, 0)
	b.status("fence off", func(s Status) bool { return s.Fence == FenceOff && s.ErrorCount == 0 })
	b.in(b.director, "ip addr add 10.9.0.100/32 dev eth0")
	b.awaitAccepted(v.Addr())
	b.awaitResolved(v.Addr())
}

// unprivileged calls do on a thread of the director without capabilities.
func (b *bench) unprivileged(do func() error) {
	b.t.Helper()
	b.inside(b.director, func() error {
		head := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		var none [2]unix.CapUserData
		if err := unix.Capset(&head, &none[0]); err != nil { // applies to this thread
			return err
		}
		return do()
	})
}

// TestKernelFenceOffUnprivileged checks that a fence that cannot be read does not count as absent.
func TestKernelFenceOffUnprivileged(t *testing.T) {
	b := shutBench(t)
	b.unprivileged(func() error {
		if err := (fence.None{}).Build(nil, RealServer{}); !errors.Is(err, unix.EPERM) {
			t.Errorf("build: %v", err)
		}
		return nil
	})
	b.inside(b.director, func() error { return fence.None{}.Build(nil, RealServer{}) })
	if out := b.in(b.director, "nft list tables"); strings.Contains(out, fence.TableName) {
		t.Errorf("left: %s", out)
	}
	b.inside(b.director, func() error { return fence.None{}.Build(nil, RealServer{}) })
}

// shutBench returns a director with a VIP behind a fence that stays shut.
func shutBench(t *testing.T) *bench {
	t.Helper()
	b := newBench(t)
	b.keep(Config{Fence: true})
	b.standby(address(vip4))
	b.stop()
	b.in(b.director, "ip addr add 10.9.0.100/32 dev eth0")
	return b
}

// TestKernelTimeout finds the last packet that the timeout of a permit lets pass. The timeout counts
// if the wall clock is set back. It depends on the kernel's ticks, which a virtual machine on a busy host misses.
func TestKernelTimeout(t *testing.T) {
	testenv.Need(t, testenv.Guest, testenv.EachKernel)
	b := newBench(t)
	v := address(vip4)
	b.in(b.director, "ip addr add 10.9.0.100/32 dev eth0")
	var f fence.NFT
	defer f.Close()
	b.inside(b.director, func() error { return f.Build([]netip.Addr{v.Addr()}, RealServer{}) })
	for _, d := range []time.Duration{400 * time.Millisecond, 401 * time.Millisecond, 402 * time.Millisecond, 403 * time.Millisecond} {
		if err := f.Permit(time.Now().Add(time.Hour), d); err != nil {
			t.Fatal(err)
		}
		b.passesUntil(v, boottime.Now()+d, boottime.Tick()+timing.FenceLateness, nil) // a slow machine may need a tick for the call
	}
}
