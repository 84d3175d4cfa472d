package health

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestSource checks that each kind of check over TCP or UDP comes from its source.
func TestSource(t *testing.T) {
	want := netip.MustParseAddr("127.0.0.99")
	p := New(Config{Sources: map[string][]netip.Addr{"own": {netip.IPv6Loopback(), want}}})
	for _, check := range []ipvs.Check{
		{TCP: &ipvs.TCPCheck{Expect: "x"}},
		{TLS: &ipvs.TLSCheck{}},
		{HTTP: &ipvs.HTTPCheck{}},
		{GRPC: &ipvs.GRPCCheck{}},
		{SMTP: &ipvs.SMTPCheck{}},
		{DNS: &ipvs.DNSCheck{}},
		{UDP: &ipvs.UDPCheck{Send: "x"}},
	} {
		seen := make(chan netip.AddrPort, 2)
		server := serve(t, func(c net.Conn) { seen <- c.RemoteAddr().(*net.TCPAddr).AddrPort() })
		if check.DNS != nil || check.UDP != nil {
			conn, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 77)})
			if err != nil {
				t.Fatal(err)
			}
			server = conn.LocalAddr().(*net.UDPAddr).AddrPort()
			go func() {
				defer conn.Close()
				_, from, _ := conn.ReadFromUDPAddrPort(make([]byte, 512))
				_, _ = conn.WriteToUDPAddrPort([]byte("x"), from)
				seen <- from
			}()
		}
		check.Source, check.Timeout = "own", ipvs.Duration(30*time.Second)
		trace := p.Once(context.Background(), check, TargetOf(check, ipvs.ServiceKey{}, server))
		select {
		case from := <-seen:
			if from.Addr() != want {
				t.Errorf("%s comes from %s, want %s", check.Kind(), from, want)
			}
		case <-time.After(30 * time.Second):
			t.Errorf("%s has not arrived: %+v", check.Kind(), trace)
		}
	}
}

// TestMissingSource checks that a source which the host lacks says nothing about a server, and is a fault
// unless it is a VIP.
func TestMissingSource(t *testing.T) {
	vip := netip.MustParseAddr("192.0.2.100")
	p := run(t, Config{
		Sources:   map[string][]netip.Addr{"gone": {netip.MustParseAddr("192.0.2.11")}, "six": {netip.IPv6Loopback()}, "vip": {vip}},
		IsVirtual: func(a netip.Addr) bool { return a == vip },
	})
	var work Work
	for _, name := range []string{"gone", "six", "unknown", "vip"} {
		check := ipvs.Check{Name: name, Source: name, TCP: &ipvs.TCPCheck{}, Interval: short, Fall: 1}
		work.Checks, work.Targets = append(work.Checks, check), append(work.Targets, TargetOf(check, ipvs.ServiceKey{}, refusing(t)))
	}
	p.Set(work)
	await(t, p, func([]Result) bool { return p.Status().Probes >= 12 })
	var reasons []string
	for _, m := range p.Status().Missing {
		reasons = append(reasons, m.Reason)
	}
	want := []string{
		`checks.sources of this director has no IPv4 address for "six"`,
		`checks.sources of this director has no IPv4 address for "unknown"`,
		"this host lacks the address 192.0.2.11: add it, or correct checks.sources",
	}
	if results := must(p.Results(0)); !slices.Equal(reasons, want) || len(results) > 0 {
		t.Errorf("the reasons are %q, want %q; the results are %+v", reasons, want, results)
	}
}

// TestKernelSource probes servers that answer only the source, which then disappears.
func TestKernelSource(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	sh := func(script string) {
		if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", script, err, out)
		}
	}
	sh(`for a in 10.98.0.1 10.98.0.2 fd98::1 fd98::2; do ip address add $a dev lo; done
		nft 'add table inet own; add chain inet own in { type filter hook input priority 0; }
			add rule inet own in ip daddr 10.98.0.1 ip saddr != 10.98.0.2 drop
			add rule inet own in ip6 daddr fd98::1 ip6 saddr != fd98::2 drop'
		echo 1 | tee /proc/sys/net/ipv4/ip_nonlocal_bind /proc/sys/net/ipv6/ip_nonlocal_bind`)
	defer sh(`nft delete table inet own; ip address del 10.98.0.1/32 dev lo; ip address del fd98::1/128 dev lo
		echo 0 | tee /proc/sys/net/ipv4/ip_nonlocal_bind /proc/sys/net/ipv6/ip_nonlocal_bind`)
	sources := []netip.Addr{netip.MustParseAddr("10.98.0.2"), netip.MustParseAddr("fd98::2")}
	p := New(Config{Sources: map[string][]netip.Addr{"own": sources}})
	for _, source := range sources {
		server := netip.AddrPortFrom(source.Prev(), 80)
		once := func(check ipvs.Check) Trace {
			return p.Once(context.Background(), check, TargetOf(check, ipvs.ServiceKey{}, server))
		}
		if trace := once(ipvs.Check{Ping: &ipvs.PingCheck{}, Timeout: short}); trace.Passing || trace.Missing {
			t.Errorf("a ping to %s without the source: %+v", server, trace)
		}
		if trace := once(ipvs.Check{Ping: &ipvs.PingCheck{}, Source: "own", Timeout: ipvs.Duration(30 * time.Second)}); !trace.Passing {
			t.Errorf("a ping from %s: %+v", source, trace)
		}
		check := ipvs.Check{UDP: &ipvs.UDPCheck{}, Source: "own"}
		sh("ip address del " + source.String() + " dev lo")
		if err := p.outcome(&check, Target{Address: server}, context.DeadlineExceeded); !errors.Is(err, ErrNoResult) {
			t.Errorf("a timeout after the loss of %s counts: %v", source, err)
		}
		if trace := once(check); !trace.Missing || !strings.Contains(trace.Reason, "lacks the address "+source.String()) {
			t.Errorf("without %s: %+v", source, trace)
		}
	}
}
