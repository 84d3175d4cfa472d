package e2e_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The echo server has to answer, because the kernel accepts connections even for a hung program.
const checkedTable = `
checks: {echo: {tcp: {send: hello, expect: hello}, interval: 1s, timeout: 2s}}
services:
  - service: tcp://10.9.0.100:80
    scheduler: rr
    checks: [echo]
    destinations:
      - {address: "10.9.0.21:80", forward: droute}
      - {address: "10.9.0.22:80", forward: droute}
      - {address: "10.9.0.23:80", forward: droute}
`

// startChecked starts three directors that check the servers of checkedTable. Their leases are long,
// because an emulated kernel may be busy.
func startChecked(t *testing.T) *lab {
	t.Helper()
	c := newLab(t, threeNodes, owning(checkedTable), withProfile("wan"), checkedServers(pairVIP)).begin()
	c.awaitChecked(c.nodes[0])
	return c
}

// awaitChecked waits until the director has seen each server pass. Only then does a failure count.
func (l *lab) awaitChecked(n *node) {
	l.t.Helper()
	l.awaitPassed(n, netip.AddrPortFrom(l.vip, 80), len(l.servers))
}

// awaitPassed is awaitChecked for any TCP service with that many servers.
func (l *lab) awaitPassed(n *node, address netip.AddrPort, servers int) {
	l.t.Helper()
	l.awaitPassedIn(n, ipvs.ServiceAt(ipvs.TCP, address), servers)
}

func (l *lab) awaitPassedIn(n *node, service ipvs.ServiceKey, servers int) {
	l.t.Helper()
	l.await("a passed check of each server on "+n.name, func() error {
		report, err := n.client().Health(l.t.Context(), api.HealthQuery{Service: &service})
		unchecked := func(s api.ServerHealth) bool { return s.Since.IsZero() || s.Reason != "" }
		if err == nil && (report.Count.Up != servers || slices.ContainsFunc(report.Servers, unchecked)) {
			err = fmt.Errorf("%+v", report)
		}
		return err
	})
}

// TestHealthChecks: however a server fails, no client is sent to it once it is known to be dead, by
// any director, and no healthy server is taken out by mistake.
func TestHealthChecks(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	c := startChecked(t)
	owner := c.owner()
	c.drain(c.servers[2], owner) // first, because a failure leaves half-open connections, which count for a minute
	for i, f := range []failure{killedServer, hungServer, silentServer} {
		server := c.servers[i]
		struck := time.Now()
		f.strike(server.backend)
		out := c.awaitWeights(c.without(server), owner)
		everywhere := c.awaitWeights(c.without(server), c.nodes...)
		c.checkServed("with one server " + f.name)
		c.checkSpread("with one server "+f.name, out, server)
		t.Logf("a server is %s: it is out of the active director's kernel after %v, and of all after %v", f.name, out.Sub(struck), everywhere.Sub(struck))
		f.heal(server.backend)
		c.awaitWeights(c.without(nil), c.nodes...)
	}
	c.flap(c.servers[0], owner)
	c.come.close() // the server must now pass for a minute
	c.awaitWithin(2*patience, "return of the flapping server", func() error {
		got := owner.weights(c.vip)
		return unless(got == c.without(nil), "%s", got)
	})
	c.connect()

	dead := c.servers[1]
	silentServer.strike(dead.backend)
	out := c.awaitWeights(c.without(dead), c.nodes...)
	struck := time.Now()
	owner.kill(syscall.SIGKILL)
	c.awaitOther(owner)
	served := c.come.awaitServed(c, time.Now())
	c.checkServed("after a failover")
	owner.start()
	c.awaitWhole()
	t.Logf("the active director is killed: connections are served again after %v", served.Sub(struck))

	struck = time.Now()
	for _, n := range c.nodes {
		n.kill(syscall.SIGTERM)
	}
	c.startAll()
	c.awaitWhole()
	served = c.come.awaitServed(c, time.Now())
	c.awaitWeights(c.without(dead), c.nodes...)
	c.checkServed("after a restart of all agents")
	c.checkSpread("since a server is dead, through a failover and a restart of all agents", out, dead)
	t.Logf("all agents restart: connections are served again after %v", served.Sub(struck))
}

// flap repeatedly kills and restarts a server. While the active director's kernel has it out, it
// gets no connection.
func (l *lab) flap(server *checkedServer, owner *node) {
	l.t.Helper()
	const times, phase = 2, 2 * time.Second
	began := time.Now()
	var out time.Time // when the kernel was first seen without the server; zero = it has it
	falls := 0
	var started time.Time
	for i := range 2 * times {
		if i%2 == 0 {
			server.kill()
		} else {
			started = time.Now()
			server.start()
		}
		for end := time.Now().Add(phase); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			looked := time.Now()
			if owner.weights(l.vip) != l.without(server) {
				out = time.Time{}
				continue
			}
			if out.IsZero() {
				out = time.Now()
				falls++
			}
			if came := server.between(l.vip, out, looked); len(came) > 0 {
				l.t.Errorf("a server that comes and goes got %d connections while it was out", len(came))
			}
		}
	}
	list := owner.mustHA("health")
	if !strings.Contains(list, server.address+":80  down") && time.Since(started) < phase+time.Second { // otherwise the machine is busy
		l.t.Errorf("a server that has failed %d times is back at once:\n%s", times, list)
	}
	for _, other := range l.servers {
		if got := len(other.between(l.vip, began, time.Now())); other != server && got < int(time.Since(began)/comeEvery)/4 {
			l.t.Errorf("%s got only %d connections while another server came and went", other.address, got)
		}
	}
	l.t.Logf("a server was killed and started %d times, each time for %v: it was taken out %d times", times, phase, falls)
}

// drain drains a server for as long as a client holds connections. The command waits for them to end.
func (l *lab) drain(server *checkedServer, owner *node) {
	l.t.Helper()
	const held = 24 // some of them are on the server
	var list []session
	for range held {
		conn, err := connect(l.client, netip.AddrPortFrom(l.vip, 80))
		if err == nil {
			defer conn.Close()
			err = conn.Ping(comeLimit)
		}
		must(l.t, err)
		list = append(list, conn)
	}
	l.awaitTraffic(l.others(owner)[0], held)
	ended := make(chan string, 1)
	go func() {
		out, code := owner.ha("destination", "drain", server.address, "--wait", "--timeout", "60s")
		ended <- fmt.Sprintf("%sexit %d", out, code)
	}()
	out := l.awaitWeights(l.without(server), l.nodes...)
	l.checkServed("while a server is drained")
	l.checkSpread("while a server is drained", out, server)
	select {
	case early := <-ended:
		l.t.Errorf("drain --wait has returned while the server has connections:\n%s", early)
	default:
		for _, conn := range list {
			conn.Close()
		}
		if got := <-ended; !strings.HasSuffix(got, "open connections: 0\nexit 0") {
			l.t.Errorf("drain --wait:\n%s", got)
		}
	}
	owner.mustHA("destination", "undrain", server.address)
	l.awaitWeights(l.without(nil), l.nodes...)
}

// awaitTraffic waits until a node knows of that many open connections, and of new ones.
func (l *lab) awaitTraffic(through *node, open uint64) {
	l.t.Helper()
	l.await("the traffic in service show", func() error {
		var report api.ServicesReport
		out, code := through.ha("service", "show", "tcp://10.9.0.100:80", "-o", "json")
		if code != 0 {
			return errors.New(out)
		}
		if err := json.Unmarshal([]byte(out), &report); err != nil {
			return err
		}
		s := report.Services[0]
		return unless(s.Open >= open && s.ConnectionsPerSecond != 0 && s.IncomingBytesPerSecond != 0 && s.Up == len(l.servers), "%s", out)
	})
}

// TestCutOffFromServers: a director hands over if only it cannot reach the real servers, and all
// servers keep their weight when no director reaches them.
func TestCutOffFromServers(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	c := startChecked(t)
	owner := c.owner()
	for _, n := range c.nodes {
		c.awaitEligible(n, "")
	}
	var hosts []*node
	var addresses []string
	for _, s := range c.servers {
		hosts = append(hosts, &node{ns: s.ns})
		addresses = append(addresses, s.address)
	}
	struck := time.Now()
	mend := c.cut(apart(owner, true, true, hosts...)...)
	c.awaitOther(owner)
	served := c.come.awaitServed(c, time.Now())
	c.checkServed("by another director")
	c.checkSpread("by another director", served, nil)
	t.Logf("the active director is cut off from the servers: another one serves after %v", served.Sub(struck))
	mend()
	c.awaitWeights(c.without(nil), c.nodes...)
	c.awaitWhole()

	owner = c.owner()
	struck = time.Now()
	mend = c.blockChecks(addresses, c.nodes...)
	owner.awaitWords("health", " 3 failing, ignored")
	down := time.Now()
	c.checkServed("with all checks blocked")
	c.checkSpread("with all checks blocked", down, nil)
	if lost, all := c.come.lost(struck, time.Now().Add(-comeLimit)); lost > 0 {
		t.Errorf("with all checks blocked: %d of %d new connections were not served", lost, all)
	}
	mend()
	c.awaitWeights(c.without(nil), c.nodes...)
	t.Logf("all checks are blocked: three servers count as down after %v, and keep their weights", down.Sub(struck))
	if now := c.owner(); now != owner {
		t.Errorf("%s has become active instead of %s, although no director reached a server", now.name, owner.name)
	}
}

// TestStandbyMissesAServer: status names a server that the active director reaches and a standby does
// not, before a failover takes it from the clients.
func TestStandbyMissesAServer(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	c := startChecked(t)
	owner := c.owner()
	standby := c.others(owner)[0]
	awaitStatus := func(named bool) {
		c.t.Helper()
		c.await(fmt.Sprintf("a fault of the standby: %v", named), func() error {
			out := owner.mustHA("status")
			return unless(strings.Contains(out, standby.name+": cannot reach 10.9.0.21:80, but "+owner.name+" can") == named, "%s", out)
		})
	}
	mend := c.blockChecks([]string{c.servers[0].address}, standby)
	awaitStatus(true)
	mend()
	awaitStatus(false)
	c.awaitWeights(c.without(nil), c.nodes...)
}
