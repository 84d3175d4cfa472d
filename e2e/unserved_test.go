package e2e_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// unservedTable has four mistakes, and then two services that work under a SYN flood.
const unservedTable = `
groups: {b: {vips: [10.9.0.103]}}
services:
  - {service: "tcp://10.9.0.100:80", scheduler: rr, checks: [tcp], destinations: [10.9.0.21, 10.9.0.22]}
  - {service: "tcp://10.9.0.101:80", checks: [tcp], destinations: [{address: 10.9.0.23, forward: masq}]}
  - {service: "tcp://10.9.0.100:81", destinations: [10.9.0.21]}
  - {service: "tcp://10.9.0.103:80", destinations: [{address: 10.9.0.21, upper: 2}]}
  - {service: "tcp://10.9.0.104:80", destinations: [10.9.0.21]}
  - {service: "tcp://10.9.0.105:80", destinations: [10.9.0.24]}
`

// TestStatusNamesUnservedClients makes mistakes that no health check sees, and repairs them.
func TestStatusNamesUnservedClients(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	t.Parallel()
	p := newLab(t, aPair, withVIPs, urgent, slowly, withKey("reconcile.interval", "1s"))
	good := p.realServer("r1", "10.9.0.21", "10.9.0.100", "10.9.0.103", "10.9.0.104")
	withoutVIP := p.realServer("r2", "10.9.0.22")
	behindNAT := p.realServer("r3", "10.9.0.23")
	p.defaultRoutes(behindNAT.ns, "10.9.0.1")
	p.net().Sysctl(behindNAT.ns, "net.ipv4.conf.all.accept_redirects=0", "net.ipv4.conf.eth0.accept_redirects=0")
	guarded := p.realServer("r4", "10.9.0.24", "10.9.0.105")
	p.runIn(guarded.ns, "nft", "table ip wall { chain input { type filter hook input priority 0; ip daddr 10.9.0.105 ip saddr != 10.9.0.60 drop; }; }")
	for _, n := range p.nodes {
		p.net().Sysctl(n.ns, "net.ipv4.ip_forward=1")
	}
	p.startAll()
	p.applyOn(nil, unservedTable)

	// Only the server behind NAT has a route to the far client. For the others, its packets are like forged ones.
	clients := map[string][]string{
		p.near: {"10.9.0.100:80", "10.9.0.100:81", "10.9.0.103:80", "10.9.0.105:80"},
		p.far:  {"10.9.0.101:80", "10.9.0.104:80", "10.9.0.104:80", "10.9.0.105:80", "10.9.0.105:80"},
	}
	var status api.Status
	reports := func(want ...string) error {
		for host, services := range clients {
			for _, service := range services {
				conn := &netlab.Conn{To: netip.MustParseAddrPort(service), Graceful: true}
				must(t, conn.Open(host))
				_ = conn.Ping(20 * time.Millisecond) // most fail
				conn.Close()
			}
		}
		var err error
		if status, err = p.nodes[0].status(); err != nil {
			return err
		}
		var got []string
		for _, f := range status.NeedsAttention() {
			if strings.Contains(f.Cause(), "10.9.0.104") || strings.Contains(f.Cause(), "10.9.0.105") {
				t.Fatalf("a false alarm: %s", f)
			}
			got = append(got, fmt.Sprint(f.Code, " ", f.Service, " ", f.Groups.List()))
		}
		for _, n := range status.Nodes {
			for _, u := range n.Unserved {
				got = append(got, fmt.Sprint(u.Service, " all: ", u.All))
			}
		}
		slices.Sort(got)
		return unless(slices.Equal(got, want), "%q", got)
	}
	p.await("the four mistakes", func() error {
		return reports(
			"server-setup tcp://10.9.0.100:80 [default]", "server-setup tcp://10.9.0.101:80 [default]",
			"server-silent tcp://10.9.0.100:81 [default]", "servers-full tcp://10.9.0.103:80 [b]",
			"tcp://10.9.0.100:80 all: false", "tcp://10.9.0.100:81 all: true", "tcp://10.9.0.101:80 all: true", "tcp://10.9.0.103:80 all: true",
		)
	})
	out, code := p.nodes[1].ha("status", "--check")
	t.Log(out)
	for _, words := range []string{"10.9.0.22:80", "add 10.9.0.100 to lo", "default gateway", "no program listens on port 81", "--upper NUMBER"} {
		if code != 1 || !strings.Contains(out, words) {
			t.Errorf("status --check has exit status %d, want 1 and %q", code, words)
		}
	}
	for _, n := range status.Nodes {
		if !n.Eligible {
			t.Errorf("%s is not eligible: %v", n.Name, n.Obstacles)
		}
	}

	p.net().Address(withoutVIP.ns, "lo", "10.9.0.100/32")
	p.runIn(behindNAT.ns, "ip", "route", "replace", "default", "via", "10.9.0.101")
	p.serveOn(good.ns, "81")
	p.nodes[0].mustHA("destination", "set", "tcp://10.9.0.103:80", "10.9.0.21:80", "--upper", "0")
	p.await("the end of the faults", func() error { return reports() })
}

// TestOutageOfBrokenServersOutlastsItsOwner ends one tenure after the other while the only server lacks the VIP.
// TestClientsDecide has directors that measure their clients.
func TestOutageOfBrokenServersOutlastsItsOwner(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Full)
	t.Parallel()
	p := newLab(t, aPair, withVIPs, urgent, slowly, withKey("reconcile.interval", "1s"), withConfig("measure_clients: false\n"))
	server := p.realServer("r1", "10.9.0.21", "10.9.0.100")
	p.startAll()
	p.applyOn(nil, `services: [{service: "tcp://10.9.0.100:80", checks: [tcp], destinations: [10.9.0.21]}]`)
	owner := p.nodes[0]
	awaitState := func(state string, withClient bool) {
		t.Helper()
		p.await(state, func() error {
			if withClient {
				conn := &netlab.Conn{To: netip.MustParseAddrPort("10.9.0.100:80"), Graceful: true}
				must(t, conn.Open(p.near))
				_ = conn.Ping(20 * time.Millisecond) // most fail
				conn.Close()
			}
			s, err := owner.status()
			if err != nil || s.Default.Owner == nil {
				return unless(false, "no owner: %v", err)
			}
			owner = p.node(s.Default.Owner.Node)
			return unless(s.Default.Clients == state, "%+v", s.Default)
		})
	}
	awaitState(api.ClientsServed, true)
	time.Sleep(3 * time.Second) // the record has no outage before its first service
	p.runIn(server.ns, "ip", "address", "del", "10.9.0.100/32", "dev", "lo")

	for _, end := range []func(){
		func() { owner.mustHA("transfer", p.others(owner)[0].name) },
		func() { owner.kill(syscall.SIGTERM); owner.start() },
		func() { owner.kill(syscall.SIGKILL); owner.start() },
	} {
		awaitState(api.ClientsNotServed, true)
		owner.awaitAnswer(0, "not prepared for droute", "outages")
		time.Sleep(2 * time.Second) // for the other director's copy
		end()
		time.Sleep(5 * time.Second) // in which a false end would be recorded
		awaitState(api.ClientsUnknown, false)
	}
	t.Log(owner.mustHA("status"))

	p.net().Address(server.ns, "lo", "10.9.0.100/32")
	repaired := time.Now()
	awaitState(api.ClientsServed, true)
	owner.awaitOutageAround(repaired)
	t.Log(owner.mustHA("outages"))
	events, err := owner.events()
	must(t, err)
	for _, e := range events.Events {
		if e.Kind == api.EventOutageEnded && e.Time.Before(repaired) {
			t.Errorf("an end before the repair: %+v", e)
		}
	}
}
