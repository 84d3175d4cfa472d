package e2e_test

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// TestWarmJoin: 140 idle sessions among 100,000 connections survive a failover to a director that has
// just joined. A campaign tries that three times.
func TestWarmJoin(t *testing.T) {
	// In make test-all, TestWarmStandby and TestNATJoin have such a join, among 1,000 and 10,000 connections.
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	const others = 100_000
	n := runs(t)
	for round := range min(n, 3) {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			w := startWarm(t)
			w.openIdle(20)
			w.join(t, others)
			w.checkFilled(others)
		})
	}
}

// TestColdJoin is the control of TestWarmJoin. The active director cannot read its large table, so no idle
// session survives. The standby reports the reason, and takes over nevertheless.
func TestColdJoin(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	w := startWarm(t, withKey("sync.reader", "proc"))
	w.openIdle(20)
	opened := time.Now()
	w.d1.fill(200_000)                      // with PACE=0, the kernel may list half as many in time; these take four times as long
	time.Sleep(mature - time.Since(opened)) // the master daemon reports younger sessions itself
	w.d2.start()
	w.awaitVoters(w.d1, "d1", "d2", "w1")
	w.await("reason in status sync", func() error {
		if out, code := w.d2.ha("status", "sync", "--check"); code == 0 || !strings.Contains(out, "sync.reader") ||
			!strings.Contains(out, "the connections of the active director") {
			return fmt.Errorf("exit code %d: %s", code, out)
		}
		return nil
	})
	w.d1.kill(syscall.SIGKILL)
	w.awaitVIP(w.d2)
	if lost, _ := dead(w.idle); len(lost) != len(w.idle) {
		t.Errorf("only %d of %d idle sessions ended, so TestWarmJoin proves nothing", len(lost), len(w.idle))
	}
	w.open(w.client, persistentService)
}

// join starts d2, whose kernel knows no connection, and kills the active director as soon as d2 is
// eligible. The idle sessions must survive among many other connections.
func (l *lab) join(t *testing.T, others int) {
	t.Helper()
	// A client of a persistent service keeps its server, although new clients get the other one.
	const persistent = 20
	for range persistent {
		l.idle = append(l.idle, l.open(l.client, persistentService))
	}
	kept, other := persistentService+" 10.1.0.21:81", persistentService+" 10.1.0.22:81"
	if l.d1.assigned()[kept] == 0 {
		kept, other = other, kept
	}
	_, server, _ := strings.Cut(other, " ")
	l.d1.mustHA("destination", "set", "tcp://"+persistentService, server, "--weight", "1000")

	took := l.d1.fill(others)
	_, stop := l.keepOpening()
	began := time.Now()
	l.d2.start()
	l.awaitVoters(l.d1, "d1", "d2", "w1")
	l.awaitWarm(l.d2)
	t.Logf("d1 learned %d connections in %v; d2 knows them %v after its start", others, took.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
	opened := slices.DeleteFunc(slices.Clone(stop(1)), func(s session) bool { return time.Since(s.Opened) < mature })
	l.d1.kill(syscall.SIGKILL)
	l.awaitVIP(l.d2)
	if lost, why := dead(opened); len(lost) > 0 {
		t.Errorf("%d of %d sessions that began while d2 joined did not survive:\n%v", len(lost), len(opened), why)
	}
	if lost, why := dead(l.idle); len(lost) > 0 {
		t.Errorf("%d of %d idle sessions did not survive:\n%v", len(lost), len(l.idle), why)
	}
	l.open(l.client, persistentService)
	if now := l.d2.assigned(); now[kept] != persistent+1 || now[other] != 0 {
		t.Errorf("the client of the persistent service lost its server: %d connections to %s, %d to %s", now[kept], kept, now[other], other)
	}
}

// checkFilled fails the test unless both directors have all connections of fill, with the same servers.
func (l *lab) checkFilled(count int) {
	l.t.Helper()
	if first, second := l.d1.filledServers(), l.d2.filledServers(); len(second) != count || !maps.Equal(first, second) {
		l.t.Errorf("the directors differ: d1 has %d of %d connections, d2 has %d", len(first), count, len(second))
	}
}

// filledServers returns the server of each client in 10.8.0.0/16 that the node's kernel knows.
func (n *node) filledServers() map[netip.AddrPort]netip.AddrPort {
	n.lab.t.Helper()
	table := conns.NewTable(conns.BPF, func() ipvs.Table { return ipvs.Table{} }) // ipvsadm would need minutes
	defer table.Close()
	clients := netip.MustParsePrefix("10.8.0.0/16")
	servers := map[netip.AddrPort]netip.AddrPort{}
	n.lab.net().Do(n.ns, func() error {
		return table.Each(n.lab.t.Context(), func(c *conns.Connection) error {
			if clients.Contains(c.Client.Addr()) {
				servers[c.Client] = c.Server
			}
			return nil
		})
	})
	return servers
}
