package kernel_test

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// TestRealThroughService probes two real servers from the IPVS host, directly and through the
// virtual service. One of them lacks the virtual address.
func TestRealThroughService(t *testing.T) {
	l := newLAN(t)
	good, bad := servers[0], servers[1]
	must(t, l.servers[bad].do(func() error { return withVirtual(netlink.AddrDel) }))
	through := ipvs.Checks{{Name: "path", TCP: &ipvs.TCPCheck{}, Through: ipvs.ThroughService}}
	services := []ipvs.Service{balanced(ipvs.TCP, "wlc"), balanced(ipvs.UDP, "wlc")}
	for i := range services {
		services[i].Checks = "path"
	}
	table, err := ipvs.Document{Checks: through, Services: services}.Table()
	must(t, err)
	e := ipvs.Effective{}.WithTable(table)
	l.set(e.Table())

	expect := func(situation string, server netip.AddrPort, protocol ipvs.Protocol, passes bool) {
		t.Helper()
		within := patience
		if !passes {
			within = 500 * time.Millisecond
		}
		mark := e.ProbeMark(ipvs.ServiceAt(protocol, virtual), server)
		number, err := probe(protocol, virtual, mark, within)
		if passes != (err == nil && number == server.Addr().As4()[3]) {
			t.Errorf("%s: %s probe of %s through the service: server %d answers, error %v; want it to pass: %t", situation, protocol, server, number, err, passes)
		}
	}
	for _, server := range []netip.AddrPort{good, bad} {
		if _, err := probe(ipvs.TCP, server, 0, patience); err != nil {
			t.Errorf("probe of %s itself: %v", server, err)
		}
	}
	expect("active, accept_local=0", good, ipvs.TCP, false)
	if err := health.CheckAnswers(virtual.Addr(), good.Addr()); err == nil || !strings.HasSuffix(err.Error(), " net.ipv4.conf.lan.accept_local=1") {
		t.Errorf("active, accept_local=0: error %v", err)
	}
	must(t, os.WriteFile("/proc/sys/net/ipv4/conf/lan/accept_local", []byte("1"), 0))
	must(t, health.CheckAnswers(virtual.Addr(), good.Addr()))
	expect("active", good, ipvs.TCP, true)
	expect("active", good, ipvs.UDP, true)
	expect("active", bad, ipvs.TCP, false)
	l.expectTraffic()

	must(t, os.WriteFile("/proc/sys/net/ipv4/conf/lan/accept_local", []byte("0"), 0))
	must(t, withVirtual(netlink.AddrDel))
	var shut fence.NFT
	defer shut.Close()
	must(t, shut.Build([]netip.Addr{virtual.Addr()}, fence.RealServer{}))
	must(t, health.CheckAnswers(virtual.Addr(), good.Addr()))
	expect("standby", good, ipvs.TCP, true)
	expect("standby", good, ipvs.UDP, true)
	expect("standby", bad, ipvs.TCP, false)
}

// withVirtual adds or deletes the virtual address in the namespace of the current thread.
func withVirtual(change func(netlink.Link, *netlink.Addr) error) error {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	return change(lo, address(virtual.Addr(), 32))
}

// probe connects from the IPVS host's own address, with a firewall mark, and returns the number of
// the server that answers.
func probe(protocol ipvs.Protocol, to netip.AddrPort, mark uint32, within time.Duration) (byte, error) {
	own := netip.AddrPortFrom(director, 0)
	dialer := net.Dialer{Timeout: within, LocalAddr: net.TCPAddrFromAddrPort(own), Control: func(_, _ string, c syscall.RawConn) (err error) {
		return errors.Join(c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, int(mark)) }), err)
	}}
	if protocol == ipvs.UDP {
		dialer.LocalAddr = net.UDPAddrFromAddrPort(own)
	}
	conn, err := dialer.Dial(protocol.String(), to.String())
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	return ask(conn, within)
}

// expectTraffic waits until Table returns counters above 0, which are those of Services and
// Destinations. The kernel updates them every 2 s.
func (l *lan) expectTraffic() {
	l.t.Helper()
	var traffic ipvs.Traffic
	for deadline := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) {
		_, err := l.Table(l.t.Context(), kernel.Traffic(&traffic))
		must(l.t, err)
		services, err := l.Services(l.t.Context())
		must(l.t, err)
		equal, counted := len(services) == len(traffic), uint64(0)
		for _, s := range services {
			equal = equal && traffic[s.Key].Totals == s.Stats.Totals()
			destinations, err := l.Destinations(l.t.Context(), s.Key)
			must(l.t, err)
			for _, d := range destinations {
				own, found := traffic[s.Key].Destination(d.Addr)
				equal = equal && found && own == ipvs.DestinationTraffic{
					Addr: d.Addr, ActiveConnections: d.ActiveConnections, InactiveConnections: d.InactiveConnections, Totals: d.Stats.Totals(),
				}
				counted += own.Connections
			}
		}
		if equal && counted > 0 {
			return
		}
		if time.Now().After(deadline) {
			l.t.Fatalf("%d connections; the counters are those of Services and Destinations: %t", counted, equal)
		}
	}
}
