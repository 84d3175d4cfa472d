package health

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestKernelHostUnreachable checks that a UDP server fails when a router reports that its host is gone.
func TestKernelHostUnreachable(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	server := servePackets(t, func(string) string { return "" })
	rules := fmt.Sprintf(`table ip router { chain input { type filter hook input priority 0
		udp dport %d reject with icmp type host-unreachable
	}
	}`, server.Port())
	nft := exec.Command("nft", "-f", "-")
	nft.Stdin = strings.NewReader(rules)
	if out, err := nft.CombinedOutput(); err != nil {
		t.Fatalf("nft: %v: %s", err, out)
	}
	probeCase{"router", ipvs.Check{UDP: &ipvs.UDPCheck{Send: "x"}}, server, "no route to host"}.run(t, New(Config{}))
}

// TestKernelRoutes probes an address that only marked packets reach, on a real kernel. All probes work in
// the network namespace of the process, so the test needs one of its own.
func TestKernelRoutes(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	const mark = 7
	hideUnmarked(t, "10.99.0.1/24", mark)
	port := serveAt(t, "0.0.0.0", reply("HTTP/1.1 200 OK\r\n\r\n")).Port()
	server := netip.AddrPortFrom(netip.MustParseAddr("10.99.0.1"), port)
	service := ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(netip.MustParseAddr("10.99.0.2"), port))
	local := netip.MustParseAddrPort("127.0.0.5:80")
	interval := ipvs.Duration(200 * time.Millisecond)
	checks := ipvs.Checks{
		{Name: "http-marked", HTTP: &ipvs.HTTPCheck{}, Mark: mark},
		{Name: "http-through", HTTP: &ipvs.HTTPCheck{}, Through: ipvs.ThroughService},
		{Name: "http-unmarked", HTTP: &ipvs.HTTPCheck{}},
		{Name: "ping-marked", Ping: &ipvs.PingCheck{}, Mark: mark},
		{Name: "ping-unmarked", Ping: &ipvs.PingCheck{}},
		{Name: "tcp-gone", TCP: &ipvs.TCPCheck{}, Mark: mark, Network: "gone"},
		{Name: "tcp-marked", TCP: &ipvs.TCPCheck{}, Mark: mark, Network: "lan"},
		{Name: "tcp-through", TCP: &ipvs.TCPCheck{}, Through: ipvs.ThroughService},
		{Name: "tcp-unmarked", TCP: &ipvs.TCPCheck{}},
	}
	want := map[string]string{
		"http-unmarked": "network is unreachable", "ping-unmarked": "network is unreachable", "tcp-unmarked": "network is unreachable",
		"tcp-gone": "this director has no interface gone0",
	}
	work := Work{Checks: checks}
	for i := range checks {
		checks[i].Interval, checks[i].Timeout = interval, ipvs.Duration(10*time.Second)
		destination := server
		if checks[i].Through == ipvs.ThroughService {
			destination = local
		}
		work.Targets = append(work.Targets, TargetOf(checks[i], service, destination))
	}
	p := run(t, Config{
		Networks: map[string]string{"lan": "lo", "gone": "gone0"},
		ServiceMark: func(s ipvs.ServiceKey, a netip.AddrPort) uint32 {
			if s == service && a == local {
				return mark
			}
			return 0
		},
	})
	p.Set(work)
	for _, r := range await(t, p, func(all []Result) bool { return len(all) == len(checks) }) {
		if reason := want[r.Check.Name]; r.Reason != reason || r.Passing != (reason == "") {
			t.Errorf("%s: passing is %v, the reason is %q, want %q", r.Check.Name, r.Passing, r.Reason, reason)
		}
	}
}

// hideUnmarked gives this host a network whose addresses only packets with the mark reach.
func hideUnmarked(t *testing.T, network string, mark uint32) {
	t.Helper()
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	address, err := netlink.ParseAddr(network)
	if err != nil {
		t.Fatal(err)
	}
	// Rules see packets to this host only if they come before the table of its addresses.
	rule := func(priority int, change func(*netlink.Rule)) *netlink.Rule {
		r := netlink.NewRule()
		r.Priority, r.Table, r.Family = priority, unix.RT_TABLE_LOCAL, netlink.FAMILY_V4
		change(r)
		return r
	}
	err = errors.Join(
		netlink.LinkSetUp(lo), netlink.AddrAdd(lo, address),
		netlink.RuleAdd(rule(40, func(r *netlink.Rule) { r.Mark = mark })),
		netlink.RuleAdd(rule(50, func(r *netlink.Rule) { r.Dst, r.Table, r.Type = address.IPNet, 0, unix.RTN_UNREACHABLE })),
		netlink.RuleAdd(rule(60, func(*netlink.Rule) {})),
		netlink.RuleDel(rule(0, func(*netlink.Rule) {})),
		// Replies carry the mark of the packet that they answer.
		os.WriteFile("/proc/sys/net/ipv4/fwmark_reflect", []byte("1"), 0),
		os.WriteFile("/proc/sys/net/ipv4/tcp_fwmark_accept", []byte("1"), 0),
	)
	if err != nil {
		t.Fatal(err)
	}
}
