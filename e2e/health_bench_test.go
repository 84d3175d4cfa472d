package e2e_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// balanced is a virtual address whose port 80 is balanced between three checked servers.
type balanced struct{ vip, scheduler, health string }

// benchBalanced has every scheduler of the kernel, and a slow start. The first is that of the
// newcomers.
func benchBalanced() (list []balanced) {
	for i, scheduler := range []string{"rr", "wrr", "lc", "wlc", "lblc", "lblcr", "dh", "sh", "sed", "nq", "fo", "ovf", "mh"} {
		list = append(list, balanced{fmt.Sprintf("10.9.0.%d", 100+i), scheduler, "{}"})
	}
	return append(list, slowStart)
}

var slowStart = balanced{"10.9.0.120", "wlc", "{slow_start: 30s}"}

const (
	benchInterval, benchTimeout = "1s", "500ms"
	// benchProfile has long leases: no part measures how long a lost lease takes, and some use all of an
	// emulated processor.
	benchProfile = "wan"
)

// newCheckedCluster starts three ipvs-ha directors that check the servers every second.
func newCheckedCluster(b *testing.B, services ...balanced) *lab {
	table := fmt.Sprintf("checks: {tcp: {tcp: {}, interval: %s, timeout: %s}}\nservices:\n", benchInterval, benchTimeout)
	for _, s := range services {
		table += fmt.Sprintf("  - service: tcp://%s:80\n    scheduler: %s\n    checks: [tcp]\n    health: %s\n    destinations:\n", s.vip, s.scheduler, s.health)
		for _, last := range []string{"21", "22", "23"} {
			table += fmt.Sprintf("      - {address: \"10.9.0.%s:80\", forward: droute}\n", last)
		}
	}
	return newLab(b, threeNodes, owning(table), withProfile(benchProfile), checkedServers(vipsOf(services)...)).begin()
}

// newCheckedKeepalived starts a keepalived pair with the same services and the same timings.
func newCheckedKeepalived(b *testing.B, services ...balanced) *lab {
	k := newLab(b, keepalivedPair, separateDisks, checkedServers(vipsOf(services)...)).keepalived
	k.services = ""
	for i, s := range services {
		k.services += virtualServer(s.vip, s.scheduler, 1, "connect_timeout 0.5\n\t\t\tretry 2\n\t\t\tdelay_before_retry 0.25", "10.9.0.21", "10.9.0.22", "10.9.0.23")
		if i > 0 {
			k.more += "\t\t" + s.vip + "/32\n"
		}
	}
	return k.begin()
}

func vipsOf(services []balanced) (vips []string) {
	for _, s := range services {
		vips = append(vips, s.vip)
	}
	return vips
}

// BenchmarkHealth measures how health checks protect clients, and prints a table for
// docs/reference/measurements.md. Each part starts both systems anew, because a server that fails often has to
// pass for longer. It runs once, regardless of b.N.
func BenchmarkHealth(b *testing.B) {
	var f figureTable
	for _, part := range []struct {
		name     string
		services []balanced
		measure  func(c *lab, b *testing.B, f *figureTable, system string)
	}{
		{"exit", benchBalanced()[:1], measureExit},
		{"blocked", benchBalanced()[:1], measureBlocked},
		{"cut_off", benchBalanced()[:1], measureCutOff},
		{"return", []balanced{benchBalanced()[0], slowStart}, measureReturn},
		{"schedulers", benchBalanced(), measureSchedulers},
	} {
		b.Run(part.name, func(b *testing.B) {
			ours := newCheckedCluster(b, part.services...)
			applied := ours.owner().mustHA("get")
			part.measure(ours, b, &f, "ipvs-ha")
			if now := ours.owner().mustHA("get"); now != applied {
				b.Errorf("health checks have changed the operator's table from\n%s\nto\n%s", applied, now)
			}
			for _, n := range ours.nodes {
				n.kill(syscall.SIGTERM)
			}
			part.measure(newCheckedKeepalived(b, part.services...), b, &f, "keepalived")
			b.ReportMetric(0, "ns/op")
		})
	}
	b.Run("failover", func(b *testing.B) {
		measureFailoverWithDead(b, &f)
		b.ReportMetric(0, "ns/op")
	})
	f.print(b, "system")
}

// clientPatience is long enough for the first three SYN retransmissions, after 1, 3 and 7 s.
const clientPatience = 8 * time.Second

// measureExit makes each server fail in two ways.
func measureExit(c *lab, b *testing.B, f *figureTable, system string) {
	for _, way := range []struct {
		failure
		limit string
	}{{killedServer, "1.6 s"}, {silentServer, "2.6 s"}} {
		var last, standbys, waits []time.Duration
		gaveUp := 0
		for _, server := range c.servers {
			clients := c.patientClients()
			struck := time.Now()
			way.strike(server.backend)
			if system == "ipvs-ha" {
				owner := c.owner()
				out := c.awaitWeights(c.without(server), owner)
				standbys = append(standbys, c.awaitWeights(c.without(server), c.others(owner)...).Sub(out))
			}
			for _, wait := range clients() {
				if wait == 0 {
					gaveUp++
				} else if wait > comeLimit {
					waits = append(waits, wait)
				}
			}
			if came := server.between(c.vip, struck, time.Now()); len(came) > 0 {
				last = append(last, came[len(came)-1].Sub(struck))
			}
			way.heal(server.backend)
			c.await("new connections to all servers", func() error {
				for _, s := range c.servers {
					if now := time.Now(); len(s.between(c.vip, now.Add(-time.Second), now)) == 0 {
						return fmt.Errorf("none to %s", s.address)
					}
				}
				return nil
			})
		}
		f.add(b, fmt.Sprintf("a server is %s: its last new connection (at most %s)", way.name, way.limit), system, "%s", each(last))
		if system == "ipvs-ha" {
			f.add(b, fmt.Sprintf("a server is %s: the standbys' kernels follow the active one's (at most 1.2 s)", way.name), system, "%s", each(standbys))
		}
		if way.name == silentServer.name {
			f.add(b, "clients whose SYN went to it (served at the next SYN after it is out, 3 s after the first)", system,
				"%d served after %s at most, %d not within %v", len(waits), milliseconds(percentile(waits, 1)), gaveUp, clientPatience)
		}
	}
}

// each formats the result of each run.
func each(all []time.Duration) string {
	var words []string
	for _, d := range all {
		words = append(words, milliseconds(d))
	}
	return strings.Join(words, ", ")
}

// patientClients opens a dozen connections over the next few moments. The function that it returns waits for
// them, and returns how long each one took to be served, 0 for those that gave up.
func (l *lab) patientClients() (wait func() []time.Duration) {
	var clients sync.WaitGroup
	waits := make([]time.Duration, 12)
	for i := range waits {
		clients.Go(func() {
			time.Sleep(time.Duration(i) * 50 * time.Millisecond)
			began := time.Now()
			conn, err := connect(l.client, netip.AddrPortFrom(l.vip, 80))
			if err != nil {
				return
			}
			defer conn.Close()
			if conn.Ping(clientPatience) == nil {
				waits[i] = time.Since(began)
			}
		})
	}
	return func() []time.Duration { clients.Wait(); return waits }
}

func (l *lab) addresses() (list []string) {
	for _, s := range l.servers {
		list = append(list, s.address)
	}
	return list
}

// blockage is how long the checks are blocked, or the active director is cut off.
const blockage = 12 * time.Second

// measureBlocked blocks the checks of all directors. The servers are healthy.
func measureBlocked(c *lab, b *testing.B, f *figureTable, system string) {
	struck := time.Now()
	mend := c.blockChecks(c.addresses(), c.nodes...)
	time.Sleep(blockage)
	lost, all := c.come.lost(struck, time.Now().Add(-comeLimit))
	mend()
	f.add(b, fmt.Sprintf("all checks are blocked for %v, the servers are healthy: failed connections (none)", blockage), system, "%d of %d", lost, all)
}

// measureCutOff cuts the active director off from the servers. The others can still reach them.
func measureCutOff(c *lab, b *testing.B, f *figureTable, system string) {
	if system == "ipvs-ha" {
		c.awaitChecked(c.owner())
		for _, n := range c.nodes {
			c.awaitEligible(n, "")
		}
	}
	owner := c.owner()
	var hosts []*node
	for _, s := range c.servers {
		hosts = append(hosts, &node{ns: s.ns})
	}
	struck := time.Now()
	mend := c.cut(apart(owner, true, true, hosts...)...)
	time.Sleep(blockage)
	mend()
	served := c.come.awaitServed(c, time.Now())
	gap, _ := c.come.gap(struck, served)
	f.add(b, fmt.Sprintf("only the active director is cut off from the servers, for %v: nobody is served (at most 4 s)", blockage), system, "%s", milliseconds(gap))
	if gap < blockage {
		c.checkSpread("by another director", struck.Add(gap+time.Second), nil)
	}
}

// measureReturn brings a server back while the other two have 200 connections each.
func measureReturn(c *lab, b *testing.B, f *figureTable, system string) {
	const held, more = 400, 200
	vip := netip.MustParseAddr(slowStart.vip)
	back := c.servers[2]
	back.kill()
	c.awaitOut(back, vip)
	c.keep(held, vip)
	back.start()
	c.await("weight of the server that is back", func() error {
		return unless(c.gives(c.owner(), back, vip), "none")
	})
	from := time.Now()
	c.keep(more, vip)
	got := len(back.between(vip, from, time.Now()))
	f.add(b, fmt.Sprintf("`wlc`: two servers have %d connections each, a third one returns: its part of the next %d (at most 30)", held/2, more), system,
		"%d, in %s", got, milliseconds(time.Since(from)))
}

// gives reports whether a director's kernel gives new connections to a server.
func (l *lab) gives(director *node, server *checkedServer, vip netip.Addr) bool {
	for line := range strings.Lines(director.ipvsadm("-Sn")) {
		if strings.Contains(line, " "+vip.String()+":80 -r "+server.address+":80 ") {
			return !strings.HasSuffix(strings.TrimSpace(line), " -w 0")
		}
	}
	return false
}

func (l *lab) awaitOut(server *checkedServer, vip netip.Addr) {
	l.t.Helper()
	l.await(server.address+" to be out", func() error {
		return unless(!l.gives(l.owner(), server, vip), "it has a weight")
	})
}

// keep opens connections and holds them until the end of the benchmark.
func (l *lab) keep(count int, vip netip.Addr) {
	l.t.Helper()
	for range count {
		l.open(l.client, netip.AddrPortFrom(vip, 80).String())
	}
}

// measureSchedulers connects from 60 addresses to a service of each scheduler, while one of three
// servers refuses connections.
func measureSchedulers(c *lab, b *testing.B, f *figureTable, system string) {
	const clients = 60
	var from []string
	for i := range clients {
		from = append(from, fmt.Sprintf("10.9.0.%d", 150+i))
		c.net().Address(c.client, "eth0", from[i]+"/24")
	}
	services := benchBalanced()
	dead := c.servers[1]
	dead.kill()
	for _, s := range services {
		c.awaitOut(dead, netip.MustParseAddr(s.vip))
	}
	refused, all := map[string]int{}, 0
	for _, s := range services {
		for _, address := range from {
			conn := &netlab.Conn{From: netip.MustParseAddrPort(address + ":0"), To: netip.MustParseAddrPort(s.vip + ":80")}
			if all++; conn.Open(c.client) != nil || conn.Established(time.Second) != nil {
				refused[s.scheduler]++
			}
			conn.Close()
		}
	}
	var words []string
	for name, n := range refused {
		words = append(words, fmt.Sprintf(", %s %d", name, n))
	}
	slices.Sort(words)
	failed := 0
	for _, n := range refused {
		failed += n
	}
	f.add(b, fmt.Sprintf("%d clients, each of %d schedulers, one of three servers is killed: refused (none)", clients, len(services)-1), system,
		"%d of %d%s", failed, all, strings.Join(words, ""))
}

// measureFailoverWithDead kills the active director while 100 of 1,000 servers are dead. Two hosts
// have the addresses of all servers.
func measureFailoverWithDead(b *testing.B, f *figureTable) {
	const alive, dead = 900, 100
	table := "checks: {tcp: {tcp: {}, interval: 10s, timeout: 500ms, retry_interval: 1s}}\nservices:\n  - service: tcp://10.9.0.100:80\n    scheduler: rr\n    checks: [tcp]\n    destinations:\n"
	for i := range alive + dead {
		address := netip.AddrFrom4([4]byte{10, 8, byte(i / 250), byte(1 + i%250)})
		if i >= alive {
			address = netip.AddrFrom4([4]byte{10, 7, 0, byte(1 + i - alive)})
		}
		table += fmt.Sprintf("      - {address: \"%s:80\", forward: droute}\n", address)
	}
	c := newLab(b, threeNodes, owning(table), withProfile(benchProfile), checkedServers(pairVIP))
	for _, n := range c.nodes {
		c.run("ip", "-n", n.ns, "route", "add", "10.8.0.0/16", "via", "10.9.0.21")
		c.run("ip", "-n", n.ns, "route", "add", "10.7.0.0/16", "via", "10.9.0.22")
	}
	c.run("ip", "-n", c.servers[0].ns, "route", "add", "local", "10.8.0.0/16", "dev", "lo")
	c.run("ip", "-n", c.servers[1].ns, "route", "add", "local", "10.7.0.0/16", "dev", "lo")
	c.begin()
	lost := c.servers[1]
	lost.silence()
	for _, n := range c.nodes {
		c.await("dead servers in the kernel of "+n.name, func() error {
			weights := n.weights(c.vip)
			return unless(strings.Count(weights, "0") == dead && strings.Count(weights, "1") == alive, "%d of %d are out", strings.Count(weights, "0"), dead)
		})
	}
	out := time.Now()
	before := map[*node]string{}
	for _, n := range c.nodes {
		before[n] = n.ipvsadm("-Sn")
	}
	owner := c.owner()
	struck := time.Now()
	owner.kill(syscall.SIGKILL)
	c.awaitOther(owner)
	served := c.come.awaitServed(c, time.Now())
	time.Sleep(5 * time.Second) // the new director probes half of all servers
	next := c.owner()
	came, changed := len(lost.between(c.vip, out, time.Now())), "no change"
	if next.ipvsadm("-Sn") != before[next] {
		changed = "another table"
	}
	failed, all := c.come.lost(served, time.Now().Add(-comeLimit))
	f.add(b, fmt.Sprintf("failover with %d of %d servers dead: new connections to a dead one (none), the new director's kernel (no change)", dead, alive+dead), "ipvs-ha",
		"%d, %s; served after %s, then %d of %d failed", came, changed, milliseconds(served.Sub(struck)), failed, all)
}
