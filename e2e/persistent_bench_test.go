package e2e_test

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// BenchmarkPersistence counts the persistent clients that a move sends to another server, and prints a table for
// docs/reference/benchmarks.md.
func BenchmarkPersistence(b *testing.B) {
	timed(b)
	var f figureTable
	defer f.print(b, "directors")
	type system struct {
		name    string
		options allOf
	}
	tuned := eachNode(func(n *node) { // as ipvs-ha sets them
		n.lab.net().Sysctl(n.ns, "net.ipv4.vs.sync_refresh_period=10", "net.ipv4.vs.sync_threshold=3 0")
	})
	systems := []system{
		{"keepalived", allOf{keepalivedPair}},
		{"keepalived with sync sysctls", allOf{keepalivedPair, tuned}},
		{"ipvs-ha", allOf{aPair, withVIPs, withProfile("wan")}},
	}
	if old := os.Getenv("IPVS_HA_OLD"); old != "" {
		systems = append(systems, system{"release " + old, allOf{aPair, withVIPs, withProfile("wan"), withProgram(os.Getenv("IPVS_HA_OLD_BIN"))}})
	}
	for _, story := range []struct {
		name    string
		timeout int // seconds
		play    func(*loginLab)
	}{
		{"100 s without a move", 30, func(*loginLab) { time.Sleep(100 * time.Second) }},
		{"5 s after a transfer", 30, func(l *loginLab) { l.moveAndWait(transfer, 5*time.Second) }},
		{"100 s after a transfer", 30, func(l *loginLab) { l.moveAndWait(transfer, 100*time.Second) }},
		{"100 s after a host loss", 30, func(l *loginLab) { l.moveAndWait(hostLoss, 100*time.Second) }},
		{"a drain without a move", 300, (*loginLab).drainOne},
		{"a drain between two transfers", 300, (*loginLab).drainElsewhere},
	} {
		for _, s := range systems {
			b.Run(s.name+" "+story.name, func(b *testing.B) {
				slacken(b)
				l := startLogins(b, story.timeout, s.options)
				story.play(l)
				f.add(b, story.name, s.name, "%d of %d clients get another server; %d of %d sessions break", l.misled(), len(l.latest), l.broken(), len(l.held))
			})
		}
	}
}

// syncTime is ample for a standby to hear of a new session.
const syncTime = 15 * time.Second

// A loginLab is a pair with one persistent service, three servers, and nine clients with busy sessions.
type loginLab struct {
	*lab
	held      []session
	latest    []session // of each client that counts
	addresses int
}

func startLogins(b *testing.B, timeout int, options option) *loginLab {
	l := &loginLab{lab: newLab(b, options)}
	l.addStickyHosts(80)
	servers := []string{"10.9.0.21", "10.9.0.22", "10.9.0.23"}
	l.table = fmt.Sprintf("services: [{service: %q, scheduler: rr, persistence: {timeout: %ds}, checks: [tcp], destinations: [%s]}]\n",
		webService, timeout, strings.Join(servers, ", "))
	if k := l.keepalived; k != nil {
		service := virtualServer(pairVIP, "rr", 6, "connect_timeout 3", servers...)
		k.services = strings.Replace(service, "{", fmt.Sprint("{\n\tpersistence_timeout ", timeout), 1)
		for _, n := range l.nodes { // otherwise a drain moves no client
			l.net().Sysctl(n.ns, "net.ipv4.vs.expire_quiescent_template=1")
		}
	}
	l.start()
	l.awaitEcho(l.client, pairVIP)
	for range 9 {
		l.latest = append(l.latest, l.logIn(l.newcomer()))
	}
	time.Sleep(syncTime)
	return l
}

func (l *loginLab) newcomer() netip.Addr {
	l.addresses++
	return l.addClientAddress(0, l.addresses, 1)
}

func (l *loginLab) connectFrom(client netip.Addr) session {
	c := &netlab.Conn{From: netip.AddrPortFrom(client, 0), To: youngServices[0], Pinned: true}
	must(l.t, c.Open(l.client))
	l.t.Cleanup(c.Close)
	must(l.t, c.Ping(patience))
	return c
}

func (l *loginLab) logIn(client netip.Addr) session {
	c := l.connectFrom(client)
	go c.KeepBusy(func() time.Duration { return time.Second }, deadAfter)
	l.held = append(l.held, c)
	return c
}

func (l *loginLab) moveAndWait(what event, wait time.Duration) {
	former := l.owner()
	l.strike(what, former)
	l.awaitOther(former)
	time.Sleep(wait)
}

// drainOne drains a server while all clients log in again. From then on, only those count that it has lost.
func (l *loginLab) drainOne() {
	undrain := l.drainFirstServer()
	var moved []session
	for _, before := range l.latest {
		if now := l.logIn(before.From.Addr()); now.Far().Server != before.Far().Server {
			moved = append(moved, now)
		}
	}
	l.latest = moved
	undrain()
	time.Sleep(syncTime)
}

func (l *loginLab) drainFirstServer() (undrain func()) {
	owner, k := l.owner(), l.keepalived
	if k == nil {
		owner.mustHA("destination", "drain", "10.9.0.21")
		return func() { owner.mustHA("destination", "undrain", "10.9.0.21") }
	}
	setWeight := func(from, to string) {
		k.services = strings.Replace(k.services, "weight "+from, "weight "+to, 1)
		k.reprioritise(owner, k.priority(owner))
		k.reprioritise(l.others(owner)[0], 50)
		for _, n := range l.nodes {
			l.await("reload of "+n.name, func() error {
				table := n.ipvsadm("-Sn")
				return unless(strings.Contains(table, "10.9.0.21:80 -g -w "+to), "%s", table)
			})
		}
	}
	setWeight("1", "0")
	return func() { setWeight("0", "1") }
}

// drainElsewhere lets the other director serve during drainOne.
func (l *loginLab) drainElsewhere() {
	first := l.owner()
	l.moveAndWait(transfer, syncTime)
	l.drainOne()
	if l.keepalived != nil {
		l.heal(transfer, first)
	} else {
		first.mustHA("transfer", first.name)
	}
	l.awaitWhole()
	time.Sleep(5 * time.Second)
}

// misled counts the clients whose next connection reaches another server than their latest session.
func (l *loginLab) misled() (count int) {
	for _, c := range l.latest {
		server := c.Far().Server
		// The next turn of rr is then that of another server, so that no client is right by luck.
		l.await("newcomer on "+server, func() error {
			got := l.connectFrom(l.newcomer()).Far().Server
			return unless(got == server, "it has reached %s", got)
		})
		if l.connectFrom(c.From.Addr()).Far().Server != server {
			count++
		}
	}
	return count
}

func (l *loginLab) broken() (count int) {
	time.Sleep(deadAfter)
	for _, c := range l.held {
		if c.Stats().Err != nil {
			count++
		}
	}
	return count
}
