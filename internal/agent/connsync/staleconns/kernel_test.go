package staleconns

import (
	"errors"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	vlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestKernelSweep(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	t.Run("IPv4", func(t *testing.T) { testSweep(t, "ip", "10.9.0.100", "10.9.0.11", "/32") })
	t.Run("IPv6", func(t *testing.T) { testSweep(t, "ip6", "fd00::100", "fd00::11", "/128 nodad") })
}

func testSweep(t *testing.T, family, vip, own, suffix string) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	shell := func(script string) {
		t.Helper()
		script = strings.NewReplacer("FAMILY", family, "VIP", vip, "OWN", own, "/LEN", suffix).Replace(script)
		if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	testenv.Isolate(t)
	shell(`ip link set lo up; ip addr add OWN/LEN dev lo; ip addr add VIP/LEN dev lo
		nft 'add table FAMILY t; add chain FAMILY t c { type nat hook output priority -100; }; add rule FAMILY t c tcp dport 81-82 dnat to OWN'
		for a in OWN VIP; do until ip route get $a | grep -q ^local; do sleep 0.1; done; done`)
	connect := func(listen, from, to, port string) (l net.Listener, both []net.Conn) {
		t.Helper()
		l, err := net.Listen("tcp", net.JoinHostPort(listen, port))
		check(err)
		client, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).Dial("tcp", net.JoinHostPort(to, port))
		check(err)
		server, err := l.Accept()
		check(err)
		t.Cleanup(func() { l.Close(); client.Close(); server.Close() })
		return l, []net.Conn{client, server}
	}
	listener, bound := connect(vip, own, vip, "22")
	_, wildcard := connect("", vip, vip, "23")
	_, unrelated := connect(own, own, own, "24")
	connect(own, own, vip, "81")
	_, balanced := connect(own, own, vip, "82")
	at := &net.UDPAddr{IP: net.ParseIP(vip), Port: 53}
	unconnected, err := net.ListenUDP("udp", at)
	check(err)
	defer unconnected.Close()
	datagrams, err := net.DialUDP("udp", &net.UDPAddr{IP: at.IP}, at)
	check(err)
	defer datagrams.Close()

	vips := addresses{host.Addr(at.IP): true}
	table := ipvs.TableOf(ipvs.Service{Key: ipvs.ServiceAt(unix.IPPROTO_TCP, netip.AddrPortFrom(host.Addr(at.IP), 82))})
	sweep := func(away bool) int {
		t.Helper()
		sockets, flows, err := linux{}.sweep(vips, table, func() bool { return away })
		check(err)
		return sockets + flows
	}
	if sweep(true) > 0 {
		t.Fatal("ended connections of an address that is still here")
	}
	shell("ip addr del VIP/LEN dev lo")
	if sweep(false) > 0 {
		t.Fatal("ended connections of a VIP that is returning")
	}
	sweep(true)
	deadline := time.Now().Add(time.Minute)
	for _, c := range slices.Concat(bound, wildcard, []net.Conn{datagrams}) {
		check(c.SetDeadline(deadline))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNABORTED) && !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("%v, want an aborted connection", err)
		}
	}
	flows, err := vlink.ConntrackTableList(vlink.ConntrackTable, unix.AF_UNSPEC)
	check(err)
	var ports []uint16
	for _, f := range flows {
		if f.Forward.Protocol != unix.IPPROTO_TCP {
			continue
		}
		ports = append(ports, f.Forward.DstPort)
		if f.ProtoInfo == nil {
			t.Errorf("no TCP state in %v", f)
		}
	}
	if slices.Sort(ports); !slices.Equal(ports, []uint16{24, 82}) {
		t.Errorf("conntrack has entries for the ports %v, want 24 and 82", ports)
	}

	shell("ip addr add VIP/LEN dev lo; until ip route get VIP | grep -q ^local; do sleep 0.1; done")
	again, err := net.Dial("tcp", listener.Addr().String())
	check(err)
	defer again.Close()
	sender, err := net.DialUDP("udp", nil, at)
	check(err)
	defer sender.Close()
	for _, pair := range [][]net.Conn{unrelated, balanced, {sender, unconnected}} {
		_, err := pair[0].Write([]byte{1})
		check(errors.Join(err, pair[1].SetDeadline(deadline)))
		_, err = pair[1].Read(make([]byte, 1))
		check(err)
	}
}
