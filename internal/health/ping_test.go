package health

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestPing(t *testing.T) {
	testenv.Need(t, testenv.Root)
	ping := ipvs.Check{Name: "ping", Ping: &ipvs.PingCheck{}, Timeout: ipvs.Duration(10 * time.Second)}
	marked := ping
	marked.Name, marked.Mark, marked.Network = "marked", 7, "lan"
	p := run(t, Config{Networks: map[string]string{"lan": "lo"}})
	var list []Target
	for i := range 250 {
		address := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 1, byte(i + 1)}), 0)
		list = append(list, TargetOf(ping, ipvs.ServiceKey{}, address), TargetOf(marked, ipvs.ServiceKey{}, address))
	}
	list = append(list, TargetOf(ping, ipvs.ServiceKey{}, netip.MustParseAddrPort("[::1]:0")))
	p.Set(Work{Checks: ipvs.Checks{marked, ping}, Targets: list})
	for _, r := range await(t, p, func(all []Result) bool { return len(all) == len(list) }) {
		if !r.Passing {
			t.Errorf("%v fails: %s", r.Target, r.Reason)
		}
	}
}

// TestUnreachablePing pings over an interface that does not exist.
func TestUnreachablePing(t *testing.T) {
	testenv.Need(t, testenv.Root)
	check := ipvs.Check{Name: "ping", Ping: &ipvs.PingCheck{}, Timeout: short, Network: "gone"}
	target := TargetOf(check, ipvs.ServiceKey{}, netip.MustParseAddrPort("127.0.0.1:0"))
	p := New(Config{Networks: map[string]string{"gone": "gone0"}})
	if trace := p.Once(context.Background(), check, target); trace.Reason != "this director has no interface gone0" || trace.Missing {
		t.Errorf("an interface that is gone results in %+v", trace)
	}
}

// TestNoRoute checks that probes which this host cannot send have no result, and a reason.
func TestNoRoute(t *testing.T) {
	server := netip.MustParseAddrPort("127.0.0.1:80")
	service := ipvs.ServiceAt(ipvs.TCP, server)
	noMark := func(ipvs.ServiceKey, netip.AddrPort) uint32 { return 0 }
	for _, test := range []struct {
		config Config
		check  ipvs.Check
		want   string
	}{
		{Config{}, ipvs.Check{Through: ipvs.ThroughService}, "this director cannot probe through services"},
		{Config{ServiceMark: noMark}, ipvs.Check{Through: ipvs.ThroughService}, "the kernel has no service yet for probes through a service"},
		{Config{}, ipvs.Check{Network: "dmz"}, `this director has no interface for the network "dmz": name it in the agent's configuration`},
	} {
		test.check.Name, test.check.TCP, test.check.Interval = "tcp", &ipvs.TCPCheck{}, short
		p := run(t, test.config)
		p.Set(Work{Checks: ipvs.Checks{test.check}, Targets: []Target{TargetOf(test.check, service, server)}})
		await(t, p, func([]Result) bool { return len(p.Status().Missing) > 0 })
		if m := p.Status().Missing[0]; m.Reason != test.want || m.Targets != 1 || len(must(p.Results(0))) != 0 {
			t.Errorf("the status has %+v, want the reason %q", m, test.want)
		}
	}
}
