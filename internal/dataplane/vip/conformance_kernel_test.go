package vip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// eachFence runs a test that every kind of fence must pass.
func eachFence(t *testing.T, test func(t *testing.T, fenced Config)) {
	for _, kind := range []FenceKind{NFT, BPF} {
		t.Run(string(kind), func(t *testing.T) { test(t, Config{Fence: true, Kind: kind}) })
	}
}

// eachFenceAndFamily does the same with a VIP of each family.
func eachFenceAndFamily(t *testing.T, test func(t *testing.T, fenced Config, v Address)) {
	eachFence(t, func(t *testing.T, fenced Config) {
		for _, text := range both {
			t.Run(text, func(t *testing.T) { test(t, fenced, address(text)) })
		}
	})
}

// keepStoppable starts a keeper, and returns a function that stops it like SIGSTOP and waits for the end of its
// lease. The keeper must be the owner by then. Its addresses stay.
func (b *bench) keepStoppable(c Config, all ...Address) (stop func()) {
	f := &fatalFence{begun: make(chan struct{}), given: make(chan struct{}), end: make(chan struct{})}
	f.last = func(permit func() error) {
		if err := permit(); err != nil {
			b.t.Error(err)
		}
	}
	b.wrap = func(real packetFence) packetFence { f.packetFence = real; return f }
	b.keep(c)
	b.t.Cleanup(sync.OnceFunc(func() { f.armed.Store(false); close(f.end) }))
	return func() {
		b.k.Set(all, boottime.Now()+time.Second) // Set waits for a shorter permit, so this one must not be the last
		f.armed.Store(true)
		var until time.Duration
		b.await("the last permit", func() error {
			if isClosed(f.begun) {
				return nil
			}
			until = boottime.Now() + time.Second
			b.k.Set(all, until)
			return errors.New("not granted")
		})
		<-f.given
		for _, v := range all { // they must not expire during the test
			b.in(b.director, "ip addr change "+v.Prefix.String()+" dev "+v.Interface+" nodad")
		}
		time.Sleep(until - boottime.Now())
	}
}

// listen returns a socket for the datagrams of reaches.
func (b *bench) listen(ns string, port int) (socket *net.UDPConn) {
	b.inside(ns, func() (err error) {
		socket, err = net.ListenUDP("udp", &net.UDPAddr{Port: port})
		return err
	})
	b.t.Cleanup(func() { _ = socket.Close() })
	return socket
}

// reaches reports whether a datagram from a namespace to an address arrives at a socket.
func (b *bench) reaches(ns string, to netip.Addr, at *net.UDPConn) bool {
	b.t.Helper()
	b.probes++
	message := fmt.Sprint("probe ", b.probes)
	b.inside(ns, func() error {
		// The port stays the same, so that conntrack sees one connection. A child of a parallel test may hold the last socket until its exec.
		dialer := net.Dialer{LocalAddr: &net.UDPAddr{Port: 12345}, Control: func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) })
		}}
		conn, err := dialer.Dial("udp", netip.AddrPortFrom(to, at.LocalAddr().(*net.UDPAddr).AddrPort().Port()).String())
		if err != nil {
			return err
		}
		_, _ = conn.Write([]byte(message)) // the fence may refuse it
		return conn.Close()
	})
	_ = at.SetReadDeadline(time.Now().Add(200 * time.Millisecond))
	for buffer := make([]byte, 64); ; {
		if n, err := at.Read(buffer); err != nil || string(buffer[:n]) == message {
			return err == nil
		}
	}
}

func (b *bench) awaitReached(what, ns string, to netip.Addr, at *net.UDPConn) {
	b.t.Helper()
	b.await(what, func() error {
		if !b.reaches(ns, to, at) {
			return fmt.Errorf("no datagram to %s arrives", to)
		}
		return nil
	})
}

// awaitScan waits until the keeper has handled the present state of the host, which includes new interfaces.
func (b *bench) awaitScan() {
	b.t.Helper()
	for range 2 { // the fence may learn of a change only during the first
		asked := boottime.Now()
		b.k.scanSoon()
		b.await("a scan", func() error {
			ctx, cancel := context.WithTimeout(b.t.Context(), patience)
			defer cancel()
			return b.k.call(ctx, func() error { // between two rounds
				if b.k.planned <= asked {
					return errors.New("none has read the host")
				}
				return nil
			})
		})
	}
}

// TestKernelEveryWayIn sends packets for the VIPs through interfaces that are newer than the fence.
func TestKernelEveryWayIn(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	t.Parallel()
	ways := []struct {
		name     string
		make     string // the interface way$n, on both hosts; a veth pair low$n joins them
		optional bool   // only the guest is sure to have it
	}{
		{"a second interface", "ip link set low$n name way$n", false},
		{"a bridge", "ip link add way$n type bridge; ip link set low$n master way$n up", false},
		{"macvlan", "ip link set low$n up; ip link add way$n link low$n type macvlan", false},
		{"a VLAN", "ip link set low$n up; ip link add way$n link low$n type vlan id 7", true},
		{"a bond", "ip link add way$n type bond mode active-backup; ip link set low$n master way$n", true},
		{"no Ethernet header", "ip link add way$n type gre local 10.9.0.$me remote 10.9.0.$other", true},
	}
	eachFence(t, func(t *testing.T, fenced Config) {
		t.Parallel()
		b, all := newBench(t), addresses(both...)
		stop := b.keepStoppable(fenced, all...)
		b.own(time.Minute, all...)
		var present []int
		for n, way := range ways {
			b.run("ip", "link", "add", fmt.Sprint("low", n), "netns", b.director, "type", "veth", "peer", "name", fmt.Sprint("low", n), "netns", b.client)
			script := func(me, other string) string {
				return fmt.Sprintf("n=%d me=%s other=%s; %s; ip link set way$n up; ip addr add 10.7.$n.$me/24 dev way$n; ip addr add 2001:db8:7:$n::$me/64 dev way$n nodad", n, me, other, way.make)
			}
			if out, err := exec.Command("ip", "netns", "exec", b.director, "sh", "-ec", script("11", "200")).CombinedOutput(); err != nil {
				if !way.optional || testenv.Offered(testenv.Guest) {
					t.Fatalf("%s: %v\n%s", way.name, err, out)
				}
				t.Logf("this kernel lacks %s", way.name)
				continue
			}
			b.in(b.client, script("200", "11"))
			present = append(present, n)
		}
		through := func(n int) {
			b.in(b.client, fmt.Sprintf("ip route replace 10.9.0.100 via 10.7.%d.11; ip route replace 2001:db8::100 via 2001:db8:7:%[1]d::11", n))
		}
		b.awaitScan()
		for _, n := range present {
			through(n)
			for _, v := range all {
				b.awaitReached(ways[n].name, b.client, v.Addr(), b.socket)
			}
		}
		for _, v := range all {
			b.awaitReached("a program on the owner", b.director, v.Addr(), b.socket)
		}
		stop()
		for _, n := range present {
			through(n)
			for i, own := range []string{"10.7.%d.11", "2001:db8:7:%d::11"} {
				b.awaitReached(ways[n].name+", to the host's own address", b.client, netip.MustParseAddr(fmt.Sprintf(own, n)), b.socket)
				if b.reaches(b.client, all[i].Addr(), b.socket) {
					t.Errorf("%s: %s is served after the lease", ways[n].name, all[i].Addr())
				}
			}
		}
		for _, v := range all {
			if b.reaches(b.director, v.Addr(), b.socket) {
				t.Errorf("a program on the former owner reaches %s", v.Addr())
			}
		}
	})
}

// TestKernelSilentAfterTheLease makes a stopped owner send from its VIPs, to a neighbour that it knows and to one that
// it must ask for.
func TestKernelSilentAfterTheLease(t *testing.T) {
	t.Parallel()
	eachFenceAndFamily(t, func(t *testing.T, fenced Config, v Address) {
		t.Parallel()
		b := newBench(t)
		stop := b.keepStoppable(fenced, v)
		b.own(time.Minute, v)
		names := func(to netip.Addr) bool {
			b.hear(50*time.Millisecond, func([]byte) bool { return false }) // earlier frames
			b.inside(b.director, func() error {
				conn, err := net.DialUDP("udp", &net.UDPAddr{IP: v.Addr().AsSlice()}, &net.UDPAddr{IP: to.AsSlice(), Port: port})
				if err != nil {
					return err
				}
				_, _ = conn.Write([]byte("x")) // the fence may refuse it
				return conn.Close()
			})
			return b.hear(500*time.Millisecond, func(f []byte) bool {
				return strings.Contains(string(f), string(v.Addr().AsSlice())) && strings.Contains(string(f), string(to.AsSlice()))
			})
		}
		known := b.from(v.Addr())
		b.in(b.director, fmt.Sprintf("ip neigh replace %s lladdr %s dev eth0", known, b.macOfProbe()))
		stranger := known
		for _, next := range []func() netip.Addr{func() netip.Addr { return known }, func() netip.Addr { stranger = stranger.Next(); return stranger }} {
			b.await("a frame from the owner", func() error {
				if !names(next()) {
					return errors.New("none")
				}
				return nil
			})
		}
		stop()
		for _, to := range []netip.Addr{known, stranger.Next()} {
			if names(to) {
				t.Errorf("a frame for %s names the VIP after the lease", to)
			}
		}
		if b.resolves(v.Addr()) {
			t.Error("the VIP is resolved after the lease")
		}
	})
}

// addContainer gives the director a container, as Docker does, and returns its namespace.
func (b *bench) addContainer() string {
	ns := b.director + "-container"
	b.run("ip", "netns", "add", ns)
	b.t.Cleanup(func() { _ = exec.Command("ip", "netns", "del", ns).Run() })
	b.in(b.director, `sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0
		ip link add docker0 up type bridge; ip addr add 172.17.0.1/16 dev docker0; ip addr add fd17::1/64 dev docker0 nodad
		ip link add port master docker0 up type veth peer name eth0 netns `+ns)
	b.in(ns, `ip link set eth0 up; ip addr add 172.17.0.2/16 dev eth0; ip addr add fd17::2/64 dev eth0 nodad
		ip route add default via 172.17.0.1; ip route add default via fd17::1`)
	return ns
}

// publish sends a port of the VIPs to the container.
const publish = `nft 'table inet docker { chain in { type nat hook prerouting priority dstnat;
	ip daddr 10.9.0.100 udp dport 8080 dnat ip to 172.17.0.2; ip6 daddr 2001:db8::100 udp dport 8080 dnat ip6 to fd17::2; }; }'`

// TestKernelTranslated publishes a container's port on the VIPs. The client keeps sending to
// the former owner.
func TestKernelTranslated(t *testing.T) {
	t.Parallel()
	for name, uplink := range map[string]string{"eth0": "", "br0": `modprobe br_netfilter || true
		ip link add br0 address $(cat /sys/class/net/eth0/address) up type bridge; ip link set eth0 master br0
		ip addr flush dev eth0; ip addr add 10.9.0.11/24 dev br0; ip addr add 2001:db8::11/64 dev br0 nodad`} {
		t.Run(name, func(t *testing.T) {
			eachFence(t, func(t *testing.T, fenced Config) {
				t.Parallel()
				b, all := newBench(t), addresses("10.9.0.100/32@"+name, "2001:db8::100/128@"+name)
				b.in(b.director, uplink)
				container := b.listen(b.addContainer(), 8080)
				b.in(b.director, publish)
				b.in(b.director, "tc qdisc add dev eth0 clsact; tc filter add dev eth0 ingress priority 2 u32 match u32 0 0 flowid 1:1") // another program's
				stop := b.keepStoppable(fenced, all...)
				b.own(time.Minute, all...)
				b.awaitScan()
				for _, v := range all {
					b.in(b.client, fmt.Sprintf("ip neigh replace %s lladdr %s dev eth0 nud permanent", v.Addr(), b.mac))
					b.awaitReached("the container of the owner", b.client, v.Addr(), container)
				}
				stop()
				for _, v := range all {
					if b.reaches(b.client, v.Addr(), container) {
						t.Errorf("the container serves %s after the lease", v.Addr())
					}
					b.in(b.director, "ip addr del "+v.Prefix.String()+" dev "+name)
					if b.reaches(b.client, v.Addr(), container) {
						t.Errorf("the container serves %s after the address has expired", v.Addr())
					}
				}
			})
		})
	}
}

// TestKernelStandbyTranslates does the same with a running keeper, which routes other packets to the owner.
func TestKernelStandbyTranslates(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	t.Parallel()
	eachFence(t, func(t *testing.T, fenced Config) {
		t.Parallel()
		b, all := newBench(t), addresses(both...)
		container := b.listen(b.addContainer(), 8080)
		b.in(b.director, publish)
		b.keep(fenced)
		b.own(time.Minute, all...)
		for _, v := range all {
			b.in(b.client, fmt.Sprintf("ip neigh replace %s lladdr %s dev eth0 nud permanent", v.Addr(), b.mac))
			b.awaitReached("the container of the owner", b.client, v.Addr(), container)
		}
		b.standby(all...)
		for _, v := range all {
			if b.reaches(b.client, v.Addr(), container) {
				t.Errorf("the container of a standby serves %s", v.Addr())
			}
		}
	})
}

// TestKernelProxyAdvertisement makes a standby advertise a VIP from another address of its own.
func TestKernelProxyAdvertisement(t *testing.T) {
	t.Parallel()
	eachFence(t, func(t *testing.T, fenced Config) {
		t.Parallel()
		b, v := newBench(t), address(vip6)
		b.in(b.director, `sysctl -qw net.ipv6.conf.all.forwarding=1 net.ipv6.conf.eth0.proxy_ndp=1 net.ipv6.neigh.eth0.proxy_delay=0
			ip neigh add proxy 2001:db8::100 dev eth0`)
		b.await("an advertisement without a fence", func() error {
			if !b.resolves(v.Addr()) {
				return errors.New("none")
			}
			return nil
		})
		b.keep(fenced)
		b.own(time.Minute, v)
		b.standby(v)
		if b.resolves(v.Addr()) {
			t.Error("a standby advertises the VIP")
		}
	})
}

// TestKernelStandbyRoutes checks that a standby, its container and a host that uses it as a gateway reach the
// owner. The client's namespace plays the owner.
func TestKernelStandbyRoutes(t *testing.T) {
	t.Parallel()
	eachFence(t, func(t *testing.T, fenced Config) {
		t.Parallel()
		b, all := newBench(t), addresses(both...)
		container := b.addContainer()
		// This neighbour's packets enter and leave the standby by the same interface.
		neighbour := b.client + "-neighbour"
		b.run("ip", "netns", "add", neighbour)
		t.Cleanup(func() { _ = exec.Command("ip", "netns", "del", neighbour).Run() })
		b.in(b.client, `ip link add next link eth0 type macvlan; ip link set next netns `+neighbour+`
			ip addr add 10.9.0.100/32 dev eth0; ip addr add 2001:db8::100/128 dev eth0 nodad
			ip route add default via 10.9.0.11; ip route add default via 2001:db8::11`)
		b.in(neighbour, `ip link set next up; ip addr add 10.9.0.201/24 dev next; ip addr add 2001:db8::201/64 dev next nodad
			ip route add 10.9.0.100 via 10.9.0.11; ip route add 2001:db8::100 via 2001:db8::11`)
		owner := b.listen(b.client, port)
		b.keep(fenced)
		b.standby(all...)
		for _, v := range all {
			for _, from := range []string{b.director, container, neighbour} {
				b.awaitReached("the owner, from "+from, from, v.Addr(), owner)
			}
		}
	})
}

// TestKernelDeliveredByMark gives a standby a policy rule that delivers marked packets to the host itself. The BPF
// fence runs before the mark is set, and so must give way to the other one.
func TestKernelDeliveredByMark(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	t.Parallel()
	b, all := newBench(t), addresses(both...)
	b.in(b.director, `sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
		nft 'table inet marks { chain in { type filter hook prerouting priority mangle; meta l4proto udp meta mark set 1; }; }'
		for family in -4 -6; do ip $family rule add fwmark 1 table 100; ip $family route add local default dev lo table 100; done`)
	for _, v := range all {
		b.awaitAccepted(v.Addr())
	}
	b.keep(Config{Fence: true, Kind: Auto}).Set(all, 0)
	b.status("the other fence", func(s Status) bool { return s.FenceKind == NFT && strings.Contains(s.FenceReason, "mark 0x1") })
	for range 2 { // before and after it was the owner
		b.standby(all...)
		for _, v := range all {
			if b.accepts(v.Addr()) {
				t.Errorf("a standby accepts a packet for %s", v.Addr())
			}
		}
		b.own(time.Minute, all...)
		for _, v := range all {
			b.awaitAccepted(v.Addr())
		}
	}
}

// TestKernelReleaseEndsTranslation checks that a container does not go on serving when the fence is removed after a crash.
func TestKernelReleaseEndsTranslation(t *testing.T) {
	t.Parallel()
	b, v := newBench(t), address(vip4)
	container := b.listen(b.addContainer(), 8080)
	b.in(b.director, `nft 'table ip docker { chain in { type nat hook prerouting priority dstnat; fib daddr type local udp dport 8080 dnat to 172.17.0.2; }; }'`)
	b.in(b.client, fmt.Sprintf("ip neigh replace %s lladdr %s dev eth0 nud permanent", v.Addr(), b.mac))
	stop := b.keepStoppable(Config{Fence: true, Kind: BPF}, v)
	b.own(time.Minute, v)
	b.awaitReached("the container of the owner", b.client, v.Addr(), container)
	stop()
	b.in(b.director, "ip addr del "+v.Prefix.String()+" dev eth0")
	b.inside(b.director, func() error { return Release(b.dir) })
	if b.reaches(b.client, v.Addr(), container) {
		t.Error("the container serves the VIP after the release")
	}
	if left := b.fencesLeft(); left != "" {
		t.Errorf("left after the release: %s", left)
	}
}
