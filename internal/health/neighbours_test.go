package health

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// addNeighbour connects this host to another one, 10.98.0.2/22 and fd98::2, which also has 10.97.0.1 as
// if behind a router. It is silent on UDP port 514. The result runs shell commands there.
func addNeighbour(t *testing.T) (there func(string)) {
	t.Helper()
	testenv.Need(t, testenv.Netns)
	shell := func(script string, prefix ...string) {
		t.Helper()
		words := append(prefix, "sh", "-ec", script)
		if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	name := fmt.Sprint("health", os.Getpid())
	there = func(script string) { t.Helper(); shell(script, "ip", "netns", "exec", name) }
	shell("ip netns add " + name)
	t.Cleanup(func() { shell("ip link del near; ip netns del " + name) })
	shell("ip link add near type veth peer name far netns " + name + `
		ip addr add 10.98.0.1/22 dev near; ip addr add fd98::1/64 dev near nodad; ip link set near up
		ip route add 10.97.0.0/24 via 10.98.0.2`)
	there(`ip addr add 10.98.0.2/22 dev far; ip addr add 10.97.0.1/32 dev far; ip addr add fd98::2/64 dev far nodad
		ip link set far up; ip link set lo up
		nft 'add table inet t; add chain inet t in { type filter hook input priority 0; }; add rule inet t in udp dport 514 drop'`)
	return there
}

// TestKernelSilentUDP checks that silence passes only if the host is there.
func TestKernelSilentUDP(t *testing.T) {
	there := addNeighbour(t)
	expect := func(passing bool, hosts string) {
		t.Helper()
		for host := range strings.FieldsSeq(hosts) {
			target := Target{Address: netip.AddrPortFrom(netip.MustParseAddr(host), 514)}
			probe := func() Trace { return New(Config{}).Once(t.Context(), ipvs.Check{UDP: &ipvs.UDPCheck{}}, target) }
			trace := probe()
			for end := time.Now().Add(20 * time.Second); passing && !trace.Passing && time.Now().Before(end); {
				trace = probe() // a new link needs some time
			}
			if trace.Passing != passing || trace.Missing {
				t.Errorf("%s: passing must be %v: %+v", host, passing, trace)
			}
		}
	}
	expect(true, "10.98.0.2 fd98::2 10.97.0.1")
	expect(false, "10.98.0.3 fd98::3")
	there("nft 'add rule inet t in icmp type echo-request drop; add rule inet t in icmpv6 type echo-request drop'")
	expect(true, "10.98.0.2 fd98::2")
	there("ip addr flush dev far") // this host's kernel still takes it for reachable
	expect(false, "10.98.0.2 fd98::2")
}

// TestKernelClosedUDPPorts probes more closed ports than their host sends ICMP errors for.
func TestKernelClosedUDPPorts(t *testing.T) {
	testenv.Need(t, testenv.Guest) // the limit on ICMP errors depends on the clock
	addNeighbour(t)
	check := ipvs.Check{Name: "udp", UDP: &ipvs.UDPCheck{}, Rise: 1, Fall: 1}
	work := Work{Checks: ipvs.Checks{check}}
	for port := range uint16(9) {
		work.Targets = append(work.Targets, TargetOf(check, ipvs.ServiceKey{}, netip.AddrPortFrom(netip.MustParseAddr("10.98.0.2"), 514+port)))
	}
	p := run(t, Config{})
	p.Set(work)
	wrong := func(r Result) bool { return r.Passing != (r.Target.Address.Port() == 514) }
	await(t, p, func(all []Result) bool { return len(all) == len(work.Targets) && !slices.ContainsFunc(all, wrong) })
	for range 10 {
		before := p.Status().Probes
		all := await(t, p, func([]Result) bool { return p.Status().Probes > before })
		if i := slices.IndexFunc(all, wrong); i >= 0 {
			t.Fatalf("%v: passing is %v", all[i].Target, all[i].Passing)
		}
	}
	for _, target := range work.Targets[1:4] {
		if trace := p.Once(t.Context(), check, target); trace.Reason != syscall.ECONNREFUSED.Error() {
			t.Errorf("a single probe of %v: %+v", target, trace)
		}
	}
}

// TestKernelDeadNeighbours checks that requests which wait for ARP leave room for others.
func TestKernelDeadNeighbours(t *testing.T) {
	testenv.Need(t, testenv.Guest) // all namespaces share the table of neighbours
	addNeighbour(t)
	var sockets pings
	defer sockets.close()
	socket, err := sockets.socket(route{})
	if err != nil {
		t.Fatal(err)
	}
	over, cancel := context.WithCancel(t.Context())
	cancel()
	for i := range 1500 {
		if err := socket.ping(over, netip.AddrFrom4([4]byte{10, 98, 1, byte(i % 150)})); err != context.Canceled {
			t.Fatalf("request %d: %v", i, err)
		}
	}
}
