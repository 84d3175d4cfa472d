package vip

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/mdlayher/packet"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/neighbor"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

func TestKernelAddresses(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	all := addresses(vip4, vip6)
	b.keep(Config{Fence: true})
	b.standby(all...)
	// lives checks that a has had from least to 13 s left at some time since then. The kernel shows whole seconds.
	lives := func(a Address, least time.Duration, since time.Time) (line string) {
		t.Helper()
		line = b.in(b.director, "ip -o addr show to "+a.Prefix.String())
		least -= time.Since(since) + 10*time.Millisecond // a tick of the kernel
		_, text, _ := strings.Cut(line, "valid_lft ")
		text, _, _ = strings.Cut(text, "ec ")
		if left, err := time.ParseDuration(text); err != nil || left < least || left > 13*time.Second {
			t.Errorf("want a lifetime from %s to 13s: %s", least, line)
		}
		return line
	}
	began := time.Now()
	b.own(time.Minute, all...)
	for _, a := range all {
		if line := lives(a, 13*time.Second, began); !strings.Contains(line, "noprefixroute") || strings.Contains(line, "tentative") {
			t.Errorf("%s", line)
		}
	}
	for i, a := range all {
		b.await("a repair", func() error { // none is counted if a renewal restores the address before a scan misses it
			b.in(b.director, "ip addr del "+a.Prefix.String()+" dev eth0")
			b.awaitAccepted(a.Addr())
			b.awaitScan()
			if s := b.k.Status(); s.AddressesRepaired != uint64(i+1) || s.HeldCount != 2 {
				return fmt.Errorf("%+v", s)
			}
			return nil
		})
	}
	b.in(b.director, "ip link set eth0 down")
	b.status("link down is reported", func(s Status) bool { return s.ErrorCount == 2 })
	b.in(b.director, "ip link set eth0 up; ip addr replace 2001:db8::11/64 dev eth0 nodad") // the kernel removed it with the link
	b.status("link up again", func(s Status) bool { return s.ErrorCount == 0 && s.HeldCount == 2 })
	b.awaitAccepted(all[0].Addr())
	// Renewals keep the addresses alive for the longest lease.
	time.Sleep(addressLifetime + 2*time.Second)
	began = time.Now()
	b.awaitScan() // so a renewal that a busy machine has delayed is over
	for _, a := range all {
		lives(a, 11500*time.Millisecond, began)
	}
	if s := b.k.Status(); s.HeldCount != 2 || s.AddressesRepaired > 4 {
		t.Errorf("after %s: %+v", addressLifetime, s)
	}
	for _, a := range all {
		b.awaitAccepted(a.Addr())
	}
}

// TestKernelDelivers asks a router, which has a route for every address.
func TestKernelDelivers(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.in(b.director, "sysctl -qw net.ipv6.conf.all.forwarding=1; ip route add default via 2001:db8::200")
	for _, a := range addresses(vip6, "fe80::100/128@eth0") {
		b.network(func(n rtnetlink, h host.Snapshot) error {
			index := h.Links[a.Interface].Index
			if n.Delivers(a.Addr(), index) {
				t.Errorf("the host takes packets to %s, which it does not have", a)
			}
			return errors.Join(n.Apply([]change{{kind: addAddress, prefix: a.Prefix, index: index, lifetime: host.Forever}})...)
		})
		b.awaitDelivered(a)
		if !a.Addr().IsLinkLocalUnicast() && !b.accepts(a.Addr()) {
			t.Errorf("the first packet to %s is lost", a)
		}
	}
}

func TestKernelForeignAddresses(t *testing.T) {
	b := newBench(t)
	b.in(b.director, "ip route add default via 10.9.0.1; ip addr add 10.9.0.101/24 dev eth0; ip addr add 10.9.0.102/32 dev lo")
	good, gateway, own, lo := address(vip4), address("10.9.0.1/32@eth0"), address("10.9.0.101/32@eth0"), address("10.9.0.102/32@eth0")
	b.keep(Config{Fence: true})
	all := []Address{good, gateway, own, lo}
	b.k.Set(all, 0)
	b.status("obstacles", func(s Status) bool { return s.ErrorCount == 3 && !strings.Contains(fmt.Sprint(s.Errors), "record") })
	before := b.in(b.director, "ip -o addr show scope global")
	b.k.Set(all, boottime.Now()+time.Minute)
	b.status("owner", func(s Status) bool { return s.Owner && s.HeldCount == 1 && s.ErrorCount == 3 })
	b.awaitAccepted(own.Addr())
	b.stop()
	if after := b.in(b.director, "ip -o addr show scope global"); after != before {
		t.Errorf("before\n%s\nafter\n%s", before, after)
	}
}

// TestKernelLastSecond checks that an address in its last second does not count as one without a
// lifetime, which would belong to another program. The kernel removes addresses up to a second
// late, so a few of many are seen with no time left.
func TestKernelLastSecond(t *testing.T) {
	t.Parallel()
	for _, format := range []string{"10.9.1.%d/32", "2001:db8::1:%d/128"} {
		b := newBench(t)
		b.network(func(n rtnetlink, h host.Snapshot) error {
			ours := map[netip.Prefix]bool{}
			shortest := addressLifetime
			for begun := boottime.Now(); boottime.Now()-begun < 5*time.Second; time.Sleep(20 * time.Millisecond) {
				if i := len(ours); i < 40 {
					prefix := netip.MustParsePrefix(fmt.Sprintf(format, i+1))
					ours[prefix] = true
					if errs := n.Apply([]change{{kind: addAddress, prefix: prefix, index: h.Links["eth0"].Index, lifetime: time.Second}}); errs != nil {
						return errs[0]
					}
				}
				now, err := n.Read()
				if err != nil {
					return err
				}
				for _, a := range now.Addresses {
					switch {
					case !ours[a.Prefix]:
					case a.Lifetime > time.Second:
						return fmt.Errorf("%s has a life of %v", a.Prefix, a.Lifetime)
					default:
						shortest = min(shortest, a.Lifetime)
					}
				}
			}
			if shortest != 0 {
				return fmt.Errorf("no address was seen with less than %v to live, so this test saw nothing", shortest)
			}
			return nil
		})
	}
}

// TestKernelFailures checks that each of many changes in a few system calls gets its own error,
// wherever in a call it is, and that changes without a reply were made.
func TestKernelFailures(t *testing.T) {
	for _, format := range []string{"10.9.1.%d/32", "2001:db8::1:%x/128"} {
		b := newBench(t)
		b.network(func(n rtnetlink, h host.Snapshot) error {
			var all, there []change
			for i := range 2 * maxBatch { // of the last changes in the two calls, one fails
				all = append(all, change{kind: addAddress, prefix: netip.MustParsePrefix(fmt.Sprintf(format, i+1)), index: h.Links["eth0"].Index, lifetime: time.Minute})
				if i%3 == 0 {
					there = append(there, all[i])
				}
			}
			if errs := n.Apply(there); errs != nil {
				return errors.Join(errs...)
			}
			for i, err := range n.Apply(all) {
				if i%3 == 0 && !errors.Is(err, os.ErrExist) || i%3 != 0 && err != nil {
					t.Errorf("%s, which is there: %t: %v", all[i].prefix, i%3 == 0, err)
				}
			}
			now, err := n.Read()
			if added := len(now.Addresses) - len(h.Addresses); err != nil || added != len(all) {
				t.Errorf("%d addresses were added, of %d: %v", added, len(all), err)
			}
			return nil
		})
	}
}

func TestKernelHundreds(t *testing.T) {
	b := newBench(t)
	var all []Address
	for i := range 250 {
		all = append(all, address(fmt.Sprintf("10.9.1.%d/32@eth0", i+1)))
	}
	for i := range 50 {
		all = append(all, address(fmt.Sprintf("2001:db8::1:%x/128@eth0", i+1)))
	}
	b.keep(Config{Fence: true, Allow: []netip.Prefix{netip.MustParsePrefix("10.9.0.0/16"), netip.MustParsePrefix("2001:db8::/32")}})
	b.standby(all[0])
	start := time.Now()
	b.own(time.Minute, all[0])
	one := time.Since(start)
	b.standby(all...)
	start = time.Now()
	b.own(time.Minute, all...)
	took := time.Since(start)
	for _, a := range all {
		b.awaitAccepted(a.Addr())
	}
	start = time.Now()
	b.k.Set(all, 0)
	b.status("standby", func(s Status) bool { return s.Fence == FenceShut && !s.Owner })
	if b.accepts(all[0].Addr()) {
		t.Error("a standby accepts a packet")
	}
	b.status("all away", func(s Status) bool { return s.HeldCount == 0 })
	t.Logf("one address %v, 300 addresses %v, away %v", one, took, time.Since(start))
	if out := b.in(b.director, "ip -o addr"); strings.Contains(out, "10.9.1.") || strings.Contains(out, "::1:") {
		t.Errorf("left:\n%s", out)
	}
}

func TestKernelRelease(t *testing.T) {
	b := newBench(t)
	all := addresses(vip4, vip6)
	b.keep(Config{Fence: true})
	b.standby(all...)
	b.own(time.Minute, all...)
	b.stop()
	// State that a killed keeper leaves behind.
	b.inside(b.director, func() error {
		n, err := openNetwork()
		if err != nil {
			return err
		}
		defer n.Close()
		h, err := n.Read()
		if err != nil {
			return err
		}
		for _, a := range all {
			if errs := n.Apply([]change{{kind: addAddress, prefix: a.Prefix, index: h.Links["eth0"].Index, lifetime: addressLifetime}}); errs != nil {
				return errs[0]
			}
		}
		return (&fence.NFT{}).Permit(time.Now().Add(time.Minute), time.Minute)
	})
	b.awaitAccepted(all[0].Addr()) // shows that the probe works
	b.in(b.director, "ip addr add 10.9.0.101/32 dev eth0 valid_lft 3 preferred_lft 3")
	for range 2 {
		b.inside(b.director, func() error { return Release(b.dir) })
		out := b.in(b.director, "ip -o addr")
		if strings.Contains(out, "10.9.0.100") || strings.Contains(out, "db8::100") {
			t.Errorf("left:\n%s", out)
		}
	}
	if out := b.in(b.director, "ip -o addr"); !strings.Contains(out, "10.9.0.101") {
		t.Error("an address of others was removed")
	}
	if out := b.in(b.director, "nft list tables"); strings.Contains(out, fence.TableName) {
		t.Errorf("the fence is left:\n%s", out)
	}
	b.in(b.director, "ip addr add 10.9.0.100/32 dev eth0") // by an operator who runs the VIPs without ipvs-ha
	b.awaitAccepted(all[0].Addr())
	b.inside(b.client, func() error { return Release(t.TempDir()) }) // nothing to release
	b.unprivileged(func() error { return Release(t.TempDir()) })
}

func TestKernelAnnouncements(t *testing.T) {
	t.Parallel()
	for _, text := range both {
		t.Run(text, func(t *testing.T) {
			b := newBench(t)
			v := address(text)
			b.keep(Config{Fence: true})
			b.standby(v)
			var last []byte
			announced := func(d time.Duration) bool {
				return b.hear(d, func(f []byte) bool {
					last = f
					addr, mac, ok := rawip.ParseAnnouncement(f)
					return ok && addr == v.Addr() && mac.String() == b.mac.String() && f[0]&1 == 1
				})
			}
			b.own(time.Minute, v)
			for i := range 5 {
				if !announced(patience) {
					t.Fatalf("announcement %d does not come", i+1)
				}
				if v.Addr().Is6() {
					continue
				}
				const operation = rawip.EtherSize + 7 // ARP operation: a request, then a reply
				if request := last[operation]; request != 1 || !announced(patience) || last[operation] != 2 {
					t.Fatalf("announcement %d: operations %d and %d", i+1, request, last[operation])
				}
			}
			if announced(time.Second) {
				t.Error("a sixth at once")
			}
			// Another host announces the VIP.
			frame, to := rawip.Announcement(v.Addr(), net.HardwareAddr{2, 0, 0, 0, 0, 99}, false, false)
			if _, err := b.probe.WriteTo(frame, &packet.Addr{HardwareAddr: to}); err != nil {
				t.Fatal(err)
			}
			if !announced(patience) {
				t.Error("a foreign announcement is not answered")
			}
			b.status("counted", func(s Status) bool { return s.ForeignAnnouncements == 1 })
			b.k.Set([]Address{v}, 0)
			b.status("standby", func(s Status) bool { return !s.Owner })
			b.hear(50*time.Millisecond, func([]byte) bool { return false }) // discard frames in flight
			if announced(2 * time.Second) {
				t.Error("a standby announces")
			}
		})
	}
}

// TestKernelManyChanges checks that hundreds of changes cause a few scans, and none afterwards.
func TestKernelManyChanges(t *testing.T) {
	b := newBench(t)
	heard := b.hints(linkChanges)
	began := time.Now()
	b.in(b.director, "for i in $(seq 1 250); do echo addr add 10.8.0.$i/32 dev eth0; done | ip -batch -")
	hints := 0
	for quiet := false; !quiet; {
		select {
		case <-heard:
			hints++
		case <-time.After(5 * minScanInterval):
			quiet = true
		}
	}
	if most := int(time.Since(began) / minScanInterval); hints == 0 || hints > most || time.Since(began) > patience/2 {
		t.Errorf("%d hints, want 1 to %d, in %v", hints, most, time.Since(began))
	}
}

// TestKernelReceive checks that no frame is received while reception is off.
func TestKernelReceive(t *testing.T) {
	b := newBench(t)
	heard, witnessed := make(chan netip.Addr, 10), make(chan netip.Addr, 10)
	witness := neighbor.NewSockets(func(_ int, a netip.Addr, _ net.HardwareAddr) { witnessed <- a })
	w := neighbor.NewSockets(func(_ int, a netip.Addr, _ net.HardwareAddr) { heard <- a })
	t.Cleanup(func() { w.Close(); witness.Close() })
	b.inside(b.director, func() error {
		eth0, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		links := []neighbor.Link{{Link: host.Link{Name: eth0.Name, Index: eth0.Index, MAC: eth0.HardwareAddr}, IPv6: true}}
		// The kernel delivers to the most recently opened socket first.
		return errors.Join(witness.Receive(true), witness.Listen(links), w.Listen(links))
	})
	for _, on := range []bool{false, true, false, true} {
		if err := w.Receive(on); err != nil {
			t.Fatal(err)
		}
		for _, a := range addresses(vip4, vip6) {
			frame, to := rawip.Announcement(a.Addr(), net.HardwareAddr{2, 0, 0, 0, 0, 99}, false, false)
			b.put(frame, to)
			for _, by := range []chan netip.Addr{witnessed, heard} {
				if by == heard && !on {
					continue
				}
				select {
				case got := <-by:
					if got != a.Addr() {
						t.Errorf("heard of %s, want %s", got, a)
					}
				case <-time.After(patience):
					t.Fatalf("%s is not heard of", a)
				}
			}
		}
	}
	select {
	case a := <-heard:
		t.Errorf("heard of %s more often than it mattered", a)
	default:
	}
}

// TestKernelNeighbours checks that the client's kernel learns from the announcements, for IPv4 from
// either form.
func TestKernelNeighbours(t *testing.T) {
	b := newBench(t)
	all := addresses(vip4, "10.9.0.101/32@eth0", vip6)
	b.in(b.client, `nft 'add table arp deaf; add chain arp deaf input { type filter hook input priority 0; }
		add rule arp deaf input arp saddr ip 10.9.0.100 arp operation reply drop
		add rule arp deaf input arp saddr ip 10.9.0.101 arp operation request drop'`)
	for _, a := range all {
		b.in(b.client, "ip neigh replace "+a.Addr().String()+" lladdr 02:00:00:00:00:99 dev eth0 nud stale")
	}
	b.keep(Config{Fence: true})
	b.standby(all...)
	b.own(time.Minute, all...)
	for _, a := range all {
		b.await("neighbour "+a.String(), func() error {
			if out := b.in(b.client, "ip neigh show "+a.Addr().String()); !strings.Contains(out, b.mac.String()) {
				return fmt.Errorf("%s", out)
			}
			return nil
		})
	}
}

// TestKernelAnnouncementsUnprivileged checks that the error without CAP_NET_RAW names the remedy.
func TestKernelAnnouncementsUnprivileged(t *testing.T) {
	b := newBench(t)
	b.network(func(_ rtnetlink, h host.Snapshot) error {
		b.unprivileged(func() error {
			w := neighbor.NewSockets(nil)
			defer w.Close()
			if err := w.Listen([]neighbor.Link{{Link: h.Links["eth0"]}}); !errors.Is(err, os.ErrPermission) || !strings.Contains(err.Error(), "CAP_NET_RAW") {
				t.Errorf("listen: %v", err)
			}
			return nil
		})
		return nil
	})
}

// TestKernelOthersAnswer checks that another interface in a VIP's subnet is reported until
// arp_ignore keeps it from answering ARP for the VIP.
func TestKernelOthersAnswer(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.in(b.director, "ip link add eth1 type veth peer name eth2; ip link set eth2 up; ip link set eth1 up; ip addr add 10.9.0.12/24 dev eth1")
	b.keep(Config{Fence: true})
	b.k.Set(addresses(vip4), 0)
	b.status("report", func(s Status) bool { return s.ErrorCount == 1 && s.Errors[0].Object == "interface eth1" })
	b.in(b.director, "echo 1 >/proc/sys/net/ipv4/conf/eth1/arp_ignore")
	b.status("no report", func(s Status) bool { return s.ErrorCount == 0 })
}
