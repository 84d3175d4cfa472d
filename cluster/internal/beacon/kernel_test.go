package beacon

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestKernelRouterDeliversBetweenIsolatedPorts(t *testing.T) {
	for name, c := range map[string]struct{ network, route, gateway string }{
		"IPv4":          {"10.9.0.", "default via 10.9.0.1", "10.9.0.1"},
		"IPv6":          {"2001:db8::", "default via 2001:db8::1", "2001:db8::1"},
		"link-local":    {"2001:db8::", "default via fe80::1 dev eth0", "fe80::1"},
		"IPv4 via IPv6": {"10.9.0.", "0.0.0.0/0 via inet6 fe80::1 dev eth0", "fe80::1"},
	} {
		t.Run(name, func(t *testing.T) {
			b, gateway := newBench(t), "gateway "+c.gateway
			b.both("ip route add " + c.route)
			b.start(c.network, "eth0")
			b.awaitStatus(b.a, "cluster port", "link eth0", gateway)
			b.awaitStatus(b.b, "cluster port", "link eth0", gateway)
			if b.a.answers != 0 {
				t.Error("an answer without AskGateway")
			}
			b.awaitAnswer(b.a)

			b.in("sw", "for p in a b; do ip link set $p-eth0 type bridge_slave isolated on; done")
			b.viaGateway = true
			b.awaitStatus(b.b, "cluster port: "+problemBoth, "link eth0: "+problemBoth, gateway, "unheard eth0")
			b.b.heard = nil
			b.await("true", func() string { return fmt.Sprint(len(b.b.heard) >= 10) })
			if h := b.b.heard; h[9].Number != h[0].Number+9 || h[0].From != "a" {
				t.Errorf("not each beacon passed the router: %+v", h)
			}

			b.in("r", "echo 0 > /proc/sys/net/ipv4/ip_forward; echo 0 > /proc/sys/net/ipv6/conf/all/forwarding")
			b.awaitStatus(b.b, "cluster port: "+problemSilence, "link eth0: "+problemSilence, gateway+": "+problemSilence)
			b.awaitAnswer(b.b)
		})
	}
}

func TestKernelStatusNamesTheDirection(t *testing.T) {
	b := newBench(t)
	b.in("a", "ip route add default via 10.9.0.1")
	b.start("10.9.0.", "eth0")
	b.awaitStatus(b.a, "cluster port", "link eth0", "gateway 10.9.0.1: "+problemIn)
	b.awaitStatus(b.b, "cluster port", "link eth0", "gateway: "+problemNoGateway)
	b.in("b", "ip route add default via 10.9.0.1")
	b.in("b", `nft 'add table ip f; add chain ip f in { type filter hook input priority 0; }; add rule ip f in udp dport 7400 drop'`)
	b.awaitStatus(b.a, "cluster port: "+problemOut, "link eth0", "gateway 10.9.0.1: "+problemOut)
	b.awaitStatus(b.b, "cluster port: "+problemIn, "link eth0", "gateway 10.9.0.1: "+problemIn)
	b.in("b", "nft flush ruleset")
	b.in("a", `nft 'add table netdev f; add chain netdev f in { type filter hook ingress device eth0 priority 0; }; add rule netdev f in ether type 0x88b5 drop'`)
	b.awaitStatus(b.a, "cluster port", "link eth0: "+problemIn, "gateway 10.9.0.1", "unheard eth0")
	b.awaitStatus(b.b, "cluster port", "link eth0: "+problemOut, "gateway 10.9.0.1")
}

// The cluster port is on eth0. The VIP interface comes later, has a long name, and no address but a VIP.
func TestKernelInterfacesComeAndGo(t *testing.T) {
	const name, link = "the-network-of-the-clients", "link the-network-of-the-clients"
	b, none := newBench(t), "gateway: "+problemNoGateway
	b.start("10.9.0.", name)
	b.awaitStatus(b.a, "cluster port", link+": the interface does not exist", none)
	if !b.a.Link().Unplugged {
		t.Error("a carrier without an interface")
	}
	b.in("sw", "ip link add br1 up type bridge")
	b.plug("r", "eth1", "br1")
	b.in("r", "ip addr add 10.8.0.1/24 dev eth1")
	add := func(ns string) {
		b.plug(ns, "eth1", "br1")
		b.in(ns, "ip link property add dev eth1 altname "+name+"; ip route add default via 10.8.0.1 dev eth1 onlink")
	}
	b.in("r", "for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 > $f; done")
	add("a")
	add("b")
	b.in("a", "ip addr add 10.8.0.100/32 dev eth1; ip link set eth1 mtu 1400")
	b.awaitStatus(b.a, "cluster port", link, "gateway 10.8.0.1")

	b.in("sw", "ip link set a-eth1 nomaster")
	b.awaitStatus(b.a, "cluster port", link+": "+problemBoth, "gateway 10.8.0.1: "+problemNoAnswer, "unheard "+name)
	b.awaitStatus(b.b, "cluster port", link+": "+problemBoth, "gateway 10.8.0.1: "+problemIn, "unheard "+name)
	if b.a.Link().Unplugged {
		t.Error("no carrier")
	}
	b.in("sw", "ip link set a-eth1 down")
	b.awaitStatus(b.a, "cluster port", link+": the interface has no carrier", none)
	if !b.a.Link().Unplugged {
		t.Error("a carrier")
	}
	if neighbours := b.in("r", "ip neigh"); strings.Contains(neighbours, "10.8.0.100") {
		t.Errorf("a question has named the VIP:\n%s", neighbours)
	}
	b.in("a", "ip link del eth1")
	add("a")
	b.awaitStatus(b.a, "cluster port", link, "gateway 10.8.0.1")
	b.in("a", "ip route del default")
	b.awaitStatus(b.a, "cluster port", link, none)
}

func TestKernelSeveralInterfaces(t *testing.T) {
	b := newBench(t)
	b.in("sw", "ip link add br1 up type bridge")
	b.plug("a", "eth1", "br1")
	b.plug("b", "eth1", "br1")
	b.both("ip link property add dev eth0 altname lan; ip route add default nexthop via 10.7.0.1 dev eth1 onlink nexthop via 10.9.0.1 dev eth0")
	b.start("10.9.0.", "eth0", "eth1", "lan")
	b.awaitStatus(b.a, "cluster port", "link eth0", "link eth1", "gateway 10.9.0.1", "gateway 10.7.0.1: "+problemNoAnswer)
	b.in("sw", "ip link set br1 down")
	b.awaitStatus(b.a, "cluster port", "link eth0", "link eth1: "+problemBoth, "gateway 10.9.0.1", "gateway 10.7.0.1: "+problemNoAnswer, "unheard eth1")
}

// Only the peer's host may be asked for the VIPs. What passes its datagrams on may answer for every address.
func TestKernelLookoutIgnoresProxies(t *testing.T) {
	const routed = `for f in /proc/sys/net/ipv[46]/conf/*/accept_redirects; do echo 0 >$f; done
		ip route add 10.9.0.12 via 10.9.0.1; ip route add 2001:db8::12 via 2001:db8::1`

	for name, c := range map[string]struct {
		network, routes string
		inCloud, want   bool
	}{
		"IPv4":        {network: "10.9.0.", want: true},
		"IPv6":        {network: "2001:db8::", want: true},
		"routed IPv4": {network: "10.9.0.", routes: routed},
		"routed IPv6": {network: "2001:db8::", routes: routed},
		"a cloud":     {network: "10.9.0.", inCloud: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.in("a", c.routes)
			b.a = b.open("a", netip.AddrPortFrom(netip.MustParseAddr(c.network+"11"), 7400), nil) // it sends no frames
			b.b = b.open("b", netip.AddrPortFrom(netip.MustParseAddr(c.network+"12"), 7400), []string{"eth0"})
			b.a.SetPeer(b.b.cfg.Address)
			b.b.SetPeer(b.a.cfg.Address)
			b.b.cfg.InCloud = c.inCloud

			b.inside("b", func() error { b.b.Overhear(b.now, lease, true); return nil }) // opens the sockets
			b.await("true", func() string { return fmt.Sprint(len(b.b.heard) > 0) })
			if heard, _ := b.b.Overhear(b.now, lease, true); heard != c.want {
				t.Errorf("the sender counts as the peer's host: %t", heard)
			}
		})
	}
}

func TestKernelVIPIsNoGateway(t *testing.T) {
	b := newBench(t)
	b.both("ip route add default via 10.9.0.100")
	b.in("a", "ip addr add 10.9.0.100/32 dev eth0")
	b.start("10.9.0.", "eth0")
	b.awaitStatus(b.b, "cluster port", "link eth0", "gateway 10.9.0.100: "+problemIsPeer)
	for range 10 {
		b.a.AskGateway(b.now)
		b.b.AskGateway(b.now)
		b.tick()
	}
	if b.a.answers+b.b.answers != 0 || b.a.Status(b.now, time.Second).Paths[2].Problem == "" {
		t.Errorf("%d and %d answers; %+v", b.a.answers, b.b.answers, b.a.Status(b.now, time.Second))
	}
}

func TestKernelForgedAndRepeatedBeacons(t *testing.T) {
	b := newBench(t)
	b.start("10.9.0.", "eth0")
	b.awaitStatus(b.b, "cluster port", "link eth0", "gateway: "+problemNoGateway)
	var out socket
	var udp net.Conn
	var index int
	b.inside("r", func() error {
		i, err := net.InterfaceByName("eth0")
		if err == nil {
			index, out = i.Index, openSender()
			udp, err = net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.MustParseAddrPort("10.9.0.12:7400")))
		}
		return err
	})
	defer out.close()
	defer udp.Close()
	inject := func(c *codec, from string, number uint64, kind uint8) {
		p := packet{Message: Message{From: from}, path: path{kind: kind}}
		p.Number = number
		body := append(c.encode(nil, &p), make([]byte, 20)...) // padded
		err := out.send(index, frame{rawip.Broadcast, etherType, body})
		if _, failed := udp.Write(bytes.Clone(body)); err != nil || failed != nil {
			t.Fatal(err, failed)
		}
	}
	right, last := newCodec("lb", keys(1)), b.a.number
	b.await(fmt.Sprint(true), func() string { return fmt.Sprint(b.b.heard[len(b.b.heard)-1].Number > last) })
	b.b.Drain(b.now)
	b.now, last = b.now+time.Minute, b.a.number
	// The port's reader may get a datagram first, and gives it the time of the last Drain.
	b.b.Drain(b.now)
	for _, kind := range []uint8{byPort, byLink, byGateway} {
		inject(newCodec("lb", keys(2)), "a", last+1, kind)
		inject(newCodec("lb", nil), "a", last+1, kind)
		inject(newCodec("db", keys(1)), "a", last+1, kind)
		inject(right, "a", last, kind)
		inject(right, "a", last-1, kind)
		inject(right, "b", b.b.number+1, kind)
	}
	if heard, _ := b.b.Drain(b.now); heard != nil {
		t.Errorf("heard %+v", heard)
	}
	if s := b.b.Status(b.now, time.Second); s.Paths[0].Problem == "" || s.Paths[1].Problem != problemSecret {
		t.Errorf("status %+v", s)
	}
	// A veth delivers before the sender returns, so one Drain must see each of these, on either path.
	for i := range uint64(300) {
		inject(right, "a", last+1+i, uint8(i%kinds))
		if heard, _ := b.b.Drain(b.now); len(heard) != 1 || heard[0].Number != last+1+i {
			t.Fatalf("heard %+v, want %d", heard, last+1+i)
		}
	}
	// Full sockets hold no more than one Drain reads.
	for range 2 * maxDrained {
		inject(right, "a", last, byLink)
	}
	b.b.Drain(b.now)
	if _, err := unix.Read(b.b.frames.fd, make([]byte, 1)); err != unix.EAGAIN {
		t.Errorf("a frame is left after Drain: %v", err)
	}
	// A socket that is bound to an interface, or to IP, would cost each forwarded packet.
	for _, line := range strings.Split(strings.TrimSpace(b.in("b", "cat /proc/net/packet")), "\n")[1:] {
		if f := strings.Fields(line); f[4] != "0" || !strings.Contains("0000 0806 88b5", f[3]) {
			t.Errorf("packet socket %s", line)
		}
	}
}

func TestKernelBeaconsHavePriority(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	s := openSender()
	if s.err != nil {
		t.Fatal(s.err)
	}
	defer s.close()
	if priority, err := unix.GetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_PRIORITY); priority != 6 {
		t.Errorf("priority %d, %v", priority, err)
	}
	a := netip.MustParseAddrPort("10.9.0.11:7400")
	if f := routed(rawip.Broadcast, a, a, nil); f.body[1] != 0xc0 {
		t.Errorf("a routed beacon lacks CS6: %x", f.body)
	}
}
