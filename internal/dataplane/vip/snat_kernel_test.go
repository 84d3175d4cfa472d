package vip

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os/exec"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/natrules"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestKernelRelayWithSNAT moves a VIP that a real server sees as its client. The server keeps answering to the former
// owner, whose firewall resets what it does not know.
func TestKernelRelayWithSNAT(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	eachFenceAndFamily(t, func(t *testing.T, fenced Config, v Address) {
		p, family, at := newPair(t), "ip", netip.MustParsePrefix("10.9.0.21/24")
		if v.Addr().Is6() {
			family, at = "ip6", netip.MustParsePrefix("2001:db8::21/64")
		}
		server := p.client + "s"
		p.run("ip", "netns", "add", server)
		t.Cleanup(func() { _ = exec.Command("ip", "netns", "del", server).Run() })
		p.run("ip", "link", "add", "eth0", "netns", server, "type", "veth", "peer", "name", "port21", "netns", p.client)
		p.in(p.client, "ip link set port21 master br0 up")
		p.in(server, fmt.Sprintf("sysctl -qw net.ipv6.conf.eth0.accept_dad=0; ip link set eth0 up; ip addr add %s dev eth0", at))
		p.awaitLinks(p.client, server)
		var listener net.Listener
		p.inside(server, func() (err error) { listener, err = net.Listen("tcp", ":80"); return err })
		defer listener.Close()

		table := ipvs.TableOf(ipvs.Service{
			Key: ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(v.Addr(), 80)), SNAT: ipvs.SNAT{Auto: true},
			Destinations: []ipvs.Destination{{Addr: netip.AddrPortFrom(at.Addr(), 80), Forward: ipvs.Masq}},
		})
		for _, b := range []*bench{p.bench, p.next} {
			// The DNAT stands in for IPVS.
			b.in(b.director, fmt.Sprintf(`sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
			nft 'table %[1]s host { chain in { type nat hook prerouting priority dstnat; %[1]s daddr %[2]s tcp dport 80 dnat to %[3]s; }
				chain firewall { type filter hook input priority 0; meta l4proto tcp reject with tcp reset; }; }'`, family, v.Addr(), at.Addr()))
			b.inside(b.director, func() error {
				rules := natrules.New(natrules.Config{DataDir: b.dir, Logger: slog.New(slog.DiscardHandler)})
				rules.Extend(table, ipvs.Timeouts{})
				rules.Close()
				return nil
			})
			b.keep(fenced)
			b.standby(v)
		}
		p.own(time.Minute, v)
		p.in(p.client, fmt.Sprintf("ip neigh replace %s lladdr %s dev br0 nud permanent", v.Addr(), p.mac))
		p.in(server, fmt.Sprintf("ip neigh replace %s lladdr %s dev eth0 nud permanent", v.Addr(), p.mac))
		type connection struct{ near, far net.Conn }
		arrives := func(c connection, within time.Duration) bool {
			_, _ = c.far.Write([]byte{1})
			_ = c.near.SetDeadline(time.Now().Add(within))
			_, err := c.near.Read(make([]byte, 1))
			return err == nil
		}
		open := func(when string) (c connection) {
			t.Helper()
			var err error
			if c.near, err = p.connect(v.Addr()); err == nil {
				c.far, err = listener.Accept()
			}
			if err != nil {
				t.Fatalf("%s: %v", when, err)
			}
			t.Cleanup(func() { _, _ = c.near.Close(), c.far.Close() })
			if seen := c.far.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap(); seen != v.Addr() || !arrives(c, patience) {
				t.Fatalf("%s: the server sees %s, or its data is lost", when, seen)
			}
			return c
		}
		old := open("before the move")
		p.next.k.Prepare(boottime.Now() + time.Minute)
		p.next.status("prepared", func(s Status) bool { return s.Prepared && s.HeldCount == 1 })
		to, err := p.next.k.Receive(t.Context(), p.k.Uplinks())
		if err == nil {
			err = p.k.RelayTranslated(t.Context(), slot.Default, to, []netip.Addr{v.Addr()})
		}
		if err != nil {
			t.Fatal(err)
		}
		young := open("while new connections are relayed")
		if !arrives(old, patience) {
			t.Error("the former owner does not serve its own connection")
		}
		p.k.Set([]Address{v}, 0)
		p.status("standby", func(s Status) bool { return !s.MayServe() && s.HeldCount == 0 })
		if open("while all packets are relayed"); !arrives(young, patience) {
			t.Error("the connection that has begun during the move is lost")
		}
		p.in(p.director, `saved=$(nft list ruleset netdev); nft flush ruleset netdev; echo "$saved" | nft --check -f -`)
		if arrives(old, 100*time.Millisecond) {
			t.Error("the former owner translates an answer without a lease")
		}
	})
}

// A release ends the operator's own translations to a VIP, but not those of a service with SNAT.
func TestKernelReleaseSparesSNAT(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	testenv.Isolate(t)
	v := address(vip4)
	list, _ := ipvs.ParseServiceKey(fmt.Sprintf("udp://%s:53,7168-7423", v.Addr()))
	rules := natrules.New(natrules.Config{DataDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	rules.Extend(ipvs.TableOf(ipvs.Service{Key: list, SNAT: ipvs.SNAT{Auto: true}}), ipvs.Timeouts{})
	rules.Close()
	entries, err := conntrack.Open(0)
	if err != nil {
		t.Fatal(err)
	}
	defer entries.Close()
	client, server := netip.MustParseAddrPort("10.9.0.50:4000"), netip.MustParseAddr("10.9.0.21")
	for port, stays := range map[uint16]bool{53: true, 7200: true, 54: false, 7424: false} {
		one := conntrack.Translation{
			Protocol: uint8(ipvs.UDP), Timeout: 100, Client: client, Service: netip.AddrPortFrom(v.Addr(), port),
			Server: netip.AddrPortFrom(server, port), Source: netip.AddrPortFrom(v.Addr(), 5000),
		}
		if err := cmp.Or(entries.Put(one, true), endTranslated(map[Address]bool{v: true})); err != nil {
			t.Fatal(err)
		}
		found := false
		err := entries.Each(func(have conntrack.Translation) error { found = found || have.Service == one.Service; return nil })
		if found != stays || err != nil {
			t.Errorf("port %d: the entry stays: %t, %v", port, found, err)
		}
	}
}
