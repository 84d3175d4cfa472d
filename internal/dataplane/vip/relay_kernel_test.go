package vip

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// pair is two directors and a client in one network segment. On each director a server answers with
// the name of the director.
type pair struct {
	*bench // of the first director
	next   *bench
	client string
}

func newPair(t *testing.T) *pair {
	t.Helper()
	number := nextBench(t)
	p := &pair{client: fmt.Sprintf("c%d", number)}
	add := func(ns string) *bench {
		b := &bench{t: t, director: ns, dir: t.TempDir(), stop: func() {}}
		b.run("ip", "netns", "add", ns)
		t.Cleanup(func() { _ = exec.Command("ip", "netns", "del", ns).Run() })
		b.in(ns, "ip link set lo up; sysctl -qw net.ipv6.conf.default.accept_dad=0")
		return b
	}
	add(p.client).in(p.client, "ip link add br0 type bridge; ip link set br0 up; ip addr add 10.9.0.200/24 dev br0; ip addr add 2001:db8::200/64 dev br0 nodad")
	for i, last := range []string{"11", "12"} {
		b := add(fmt.Sprintf("d%d-%d", number, i+1))
		b.run("ip", "link", "add", "eth0", "netns", b.director, "type", "veth", "peer", "name", "port"+last, "netns", p.client)
		b.in(p.client, "ip link set port"+last+" master br0 up")
		b.in(b.director, "ip link set eth0 up; ip addr add 10.9.0."+last+"/24 dev eth0; ip addr add 2001:db8::"+last+"/64 dev eth0 nodad")
		b.mac = b.macOf(b.director)
		b.inside(b.director, func() error {
			l, err := net.Listen("tcp", ":80")
			if err != nil {
				return err
			}
			t.Cleanup(func() { _ = l.Close() })
			go answer(t.Context(), l, last)
			return nil
		})
		if i == 0 {
			p.bench = b
		} else {
			p.next = b
		}
	}
	p.awaitLinks(p.client, p.director, p.next.director)
	return p
}

// answer answers each line with name, until ctx ends.
func answer(ctx context.Context, l net.Listener, name string) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			for lines := bufio.NewScanner(conn); lines.Scan(); {
				if _, err := fmt.Fprintln(conn, name); err != nil {
					return
				}
			}
		}()
	}
}

// connect connects the client to a.
func (p *pair) connect(a netip.Addr) (conn net.Conn, err error) {
	p.inside(p.client, func() error {
		conn, err = net.DialTimeout("tcp", netip.AddrPortFrom(a, 80).String(), 900*time.Millisecond) // a SYN is retransmitted after 1 s
		return nil
	})
	return conn, err
}

// ask returns the director that answers on conn.
func ask(conn net.Conn) string {
	_ = conn.SetDeadline(time.Now().Add(patience))
	if _, err := fmt.Fprintln(conn, "who?"); err != nil {
		return err.Error()
	}
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(line)
}

// TestKernelRelay moves a VIP while a client keeps sending to the former owner. The former owner keeps
// its connections until it leaves. The next one gets all new connections, before it has the lease.
func TestKernelRelay(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	eachFenceAndFamily(t, func(t *testing.T, fenced Config, v Address) {
		p := newPair(t)
		for _, b := range []*bench{p.bench, p.next} {
			b.keep(fenced)
			b.standby(v)
		}
		p.own(time.Minute, v)
		p.in(p.client, fmt.Sprintf("ip neigh replace %s lladdr %s dev br0 nud permanent", v.Addr(), p.mac))
		expect := func(when, want string) net.Conn {
			t.Helper()
			began := time.Now()
			conn, err := p.connect(v.Addr())
			if err != nil {
				t.Fatalf("%s: %v", when, err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			t.Logf("%s: connected after %v", when, time.Since(began))
			if got := ask(conn); got != want {
				t.Errorf("%s: %s answers a new connection, not %s", when, got, want)
			}
			return conn
		}
		old := expect("before the move", "11")
		p.next.k.Prepare(boottime.Now() + time.Minute)
		p.next.status("prepared", func(s Status) bool { return s.Prepared && s.HeldCount == 1 })
		to, err := p.next.k.Receive(t.Context(), p.k.Uplinks())
		if err != nil {
			t.Fatal(err)
		}
		if want := []Uplink{{v.Addr(), fence.MAC(p.next.mac)}}; !slices.Equal(to, want) {
			t.Fatalf("the next director has the uplinks %v, not %v", to, want)
		}
		began := time.Now()
		if err := p.k.Relay(t.Context(), to); err != nil {
			t.Fatal(err)
		}
		t.Logf("relays after %v", time.Since(began))
		young := expect("while new connections are relayed", "12")
		if got := ask(old); got != "11" {
			t.Errorf("%s answers the old connection while the former owner serves", got)
		}
		p.k.Set([]Address{v}, 0)
		p.status("standby", func(s Status) bool { return !s.MayServe() && s.HeldCount == 0 })
		expect("while all packets are relayed", "12")
		if got := ask(young); got != "12" {
			t.Errorf("%s answers a connection that the next director has accepted", got)
		}
		p.in(p.client, fmt.Sprintf("ip neigh replace %s lladdr %s dev br0 nud permanent", v.Addr(), p.next.mac))
		if conn, err := p.connect(v.Addr()); err == nil {
			conn.Close()
			t.Error("a host without the lease accepts a packet that was not relayed")
		}
		p.next.own(time.Minute, v)
		expect("after the move", "12")

		p.k.Prepare(boottime.Now() + time.Minute)
		p.status("prepared", func(s Status) bool { return s.Prepared && s.HeldCount == 1 })
		if to, err = p.k.Receive(t.Context(), p.next.k.Uplinks()); err != nil {
			t.Fatal(err)
		}
		if err := p.next.k.Relay(t.Context(), to); err != nil {
			t.Fatal(err)
		}
		expect("on the way back", "11")
		p.next.k.Set([]Address{v}, boottime.Now()+2*time.Minute)
		p.next.await("the end of a move that has failed", func() error {
			if out := p.in(p.next.director, "nft list tables netdev"); strings.Contains(out, "relay") {
				return fmt.Errorf("the relay is still there: %s", out)
			}
			return nil
		})
		expect("after a move that has failed", "12")
	})
}

// The former owner still relays when the next one has lost its election.
func TestKernelRoutesNothingBackAfterAFailedMove(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	eachFenceAndFamily(t, func(t *testing.T, fenced Config, v Address) {
		p := newPair(t)
		p.in(p.next.director, "sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1")
		p.in(p.next.director, "nft 'table inet routed { chain forward { type filter hook forward priority 0; tcp dport 80 counter; }; }'")
		for _, b := range []*bench{p.bench, p.next} {
			b.keep(fenced)
			b.standby(v)
		}
		p.own(time.Minute, v)
		p.in(p.client, fmt.Sprintf("ip neigh replace %s lladdr %s dev br0 nud permanent", v.Addr(), p.mac))

		p.next.k.Prepare(boottime.Now() + time.Minute)
		p.next.status("prepared", func(s Status) bool { return s.Prepared && s.HeldCount == 1 })
		to, err := p.next.k.Receive(t.Context(), p.k.Uplinks())
		if err == nil {
			err = p.k.Relay(t.Context(), to)
		}
		if err != nil {
			t.Fatal(err)
		}
		p.k.Set([]Address{v}, 0)

		p.next.k.Prepare(0)
		p.next.await("the end of the admission", func() error {
			conn, err := p.connect(v.Addr())
			if err != nil {
				return nil
			}
			conn.Close()
			return errors.New("it accepts a connection")
		})
		if out := p.in(p.next.director, "nft list table inet routed"); !strings.Contains(out, "packets 0 ") {
			t.Errorf("it has routed packets to the VIP: %s", out)
		}
	})
}

// TestKernelRelayOfAnswers moves a VIP and the gateway of a real server behind NAT. The real server
// sends its replies to the former owner, which relays those of new connections.
func TestKernelRelayOfAnswers(t *testing.T) {
	eachFence(t, func(t *testing.T, fenced Config) {
		p := newPair(t)
		server := p.client + "s"
		p.run("ip", "netns", "add", server)
		t.Cleanup(func() { _ = exec.Command("ip", "netns", "del", server).Run() })
		p.in(p.client, "ip link add br1 type bridge; ip link set br1 up")
		for ns, address := range map[string]string{server: "10.1.0.21", p.director: "10.1.0.11", p.next.director: "10.1.0.12"} {
			port := "in" + address[len(address)-2:]
			p.run("ip", "link", "add", "eth1", "netns", ns, "type", "veth", "peer", "name", port, "netns", p.client)
			p.in(p.client, "ip link set "+port+" master br1 up")
			p.in(ns, "ip link set eth1 up; ip addr add "+address+"/24 dev eth1")
		}
		p.in(server, "ip route add default via 10.1.0.1")
		p.inside(server, func() error {
			l, err := net.Listen("tcp", ":80")
			if err != nil {
				return err
			}
			t.Cleanup(func() { _ = l.Close() })
			go answer(t.Context(), l, "21")
			return nil
		})
		v, gateway := address("10.9.0.100/32@eth0"), address("10.1.0.1/32@eth1")
		for _, b := range []*bench{p.bench, p.next} {
			// This translation stands in for IPVS.
			b.in(b.director, `sysctl -qw net.ipv4.ip_forward=1
			nft 'table ip balance { chain in { type nat hook prerouting priority dstnat; ip daddr 10.9.0.100 tcp dport 80 dnat to 10.1.0.21; }; }'`)
			b.keep(fenced)
			b.standby(v, gateway)
		}
		p.own(time.Minute, v, gateway)
		learn := func(b *bench) {
			p.in(p.client, fmt.Sprintf("ip neigh replace %s lladdr %s dev br0 nud permanent", v.Addr(), b.mac))
			p.in(server, fmt.Sprintf("ip neigh replace %s lladdr $(ip netns exec %s cat /sys/class/net/eth1/address) dev eth1 nud permanent", gateway.Addr(), b.director))
		}
		learn(p.bench)
		expect := func(when string) net.Conn {
			t.Helper()
			conn, err := p.connect(v.Addr())
			if err != nil {
				t.Fatalf("%s: %v", when, err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			if got := ask(conn); got != "21" {
				t.Errorf("%s: the real server answers %q", when, got)
			}
			return conn
		}
		old := expect("before the move")
		p.next.k.Prepare(boottime.Now() + time.Minute)
		p.next.status("prepared", func(s Status) bool { return s.Prepared && s.HeldCount == 2 })
		to, err := p.next.k.Receive(t.Context(), p.k.Uplinks())
		if err != nil {
			t.Fatal(err)
		}
		if err := p.k.Relay(t.Context(), to); err != nil {
			t.Fatal(err)
		}
		young := expect("while new connections are relayed")
		if got := ask(old); got != "21" {
			t.Errorf("the old connection gets %q", got)
		}
		p.k.Set([]Address{v, gateway}, 0)
		p.status("standby", func(s Status) bool { return !s.MayServe() && s.HeldCount == 0 })
		expect("while all packets are relayed")
		p.next.own(time.Minute, v, gateway)
		learn(p.next)
		if got := ask(young); got != "21" {
			t.Errorf("after the move, a connection that has begun during the move gets %q", got)
		}
	})
}

// TestKernelRelayEndsResolution stops a move just before the former owner shuts its fence. The next director answers
// relayed packets by then, so the former one must have stopped answering ARP and neighbour discovery.
func TestKernelRelayEndsResolution(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	t.Parallel()
	s, moving := newBench(t).fenceSlots(NFT, 0, 1), vipsOf(0)
	f, next := s.f.(*fence.NFT), fence.MAC{2, 0, 0, 0, 0, 1}
	resolved := func(addrs ...netip.Addr) {
		t.Helper()
		for _, a := range addrs {
			s.awaitResolved(a)
		}
	}
	s.permit(time.Hour, 0, 1)
	s.do(func() error {
		eth0, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		to := fence.Port{Interface: "eth0", Index: eth0.Index, MAC: fence.MAC(s.mac), Next: next}
		return f.RelayNew(fence.Relay{VIPs: moving, Ports: []fence.Port{to}}, time.Hour)
	})
	resolved(moving...)

	s.do(func() error { return f.RelayAll(moving, time.Hour) })
	resolved(append(vipsOf(1), netip.MustParseAddr("10.9.0.11"), netip.MustParseAddr("2001:db8::11"))...)
	for _, a := range moving {
		if s.resolves(a) {
			t.Errorf("the host resolves %s while it relays all its packets", a)
		}
	}

	s.in(s.client, fmt.Sprintf("ip neigh replace %s lladdr %s dev eth0 nud probe", moving[1], s.mac))
	if !s.hear(patience, func(frame []byte) bool { return fence.MAC(frame) == next }) {
		t.Error("a solicitation that is addressed to the VIP is not relayed")
	}
	s.in(s.director, "ip addr del 10.9.0.100/32 dev eth0; ip neigh replace 10.9.0.100 lladdr 02:00:00:00:00:02 dev eth0 nud stale")
	heir := s.macOfProbe()
	s.put(rawip.Announcement(moving[0], heir, false, false))
	s.await("the announced hardware address", func() error {
		if entry := s.in(s.director, "ip neigh show 10.9.0.100"); !strings.Contains(entry, heir.String()) {
			return fmt.Errorf("the cache has %s", entry)
		}
		return nil
	})
}
