package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// warmTable adds a persistent service and one for UDP to heldTable. Services with NAT share no destination: a client
// may use one port for both, which the server takes for one connection, and so the second resets the first.
const warmTable = heldTable + `
  - service: tcp://` + persistentService + `
    scheduler: wrr
    persistence: {timeout: 5m}
    destinations: [{address: "10.1.0.21:81", forward: masq}, {address: "10.1.0.22:81", forward: masq}]
  - service: udp://` + udpService + `
    scheduler: rr
    destinations: [{address: "10.9.0.21:53", forward: droute}, {address: "10.9.0.22:53", forward: droute}]
`

const persistentService = "10.9.0.101:81"

// comparing is how long a standby may take to learn the active director's connections. On a busy
// machine, the pauses between its comparisons are long.
const comparing = 3 * time.Minute

// warmState is that of startWarm.
type warmState struct {
	d1, d2 *node
	idle   []session
}

// startWarm starts d1 and the witness of a lateDirector lab with warmTable.
func startWarm(t testing.TB, options ...option) *lab {
	t.Helper()
	w := newLab(t, lateDirector, heldServers, allOf(options))
	w.d1, w.d2 = w.node("d1"), w.node("d2")
	w.serveOn(w.prefix+"n21", "81")
	w.serveOn(w.prefix+"n22", "81")
	w.startEarly(warmTable)
	w.awaitVIP(w.d1)
	return w
}

func (l *lab) awaitVIP(n *node) {
	l.t.Helper()
	l.await("virtual addresses on "+n.name, func() error {
		return unless(strings.Contains(l.runIn(n.ns, "ip", "addr", "show", "eth0"), "10.9.0.100/32"), "none")
	})
}

// awaitWarm waits until the standby n is eligible and proven to know all connections.
func (l *lab) awaitWarm(n *node) {
	l.t.Helper()
	l.awaitWithin(comparing, "word of "+n.name+" that it knows all connections", func() error {
		s, err := n.sees(n)
		if err == nil && (!s.Eligible || s.Connections == nil || !s.Connections.Known) {
			err = fmt.Errorf("%+v; connections: %+v", s, s.Connections)
		}
		return err
	})
}

// openIdle adds idle sessions of each service.
func (l *lab) openIdle(each int) {
	l.t.Helper()
	for range each {
		for _, to := range heldServices {
			l.idle = append(l.idle, l.open(l.client, to.String()))
		}
	}
}

// TestWarmStandby: a standby knows all connections of the active director soon after it has joined,
// and after it has come back with a table of its own. Planned moves then lose no connection.
func TestWarmStandby(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	w := startWarm(t)
	w.openIdle(5)
	flows := w.sendUDP()
	w.join(t, 1_000)
	w.checkFilled(1_000)
	w.d2.keepUDP(t, flows)
	if t.Failed() {
		return
	}
	w.comeBackStale(t)
	w.movePlanned(t, 3, 25)
	w.d1.keepUDP(t, flows)
}

// comeBackStale starts the former active director, d1, whose kernel has entries that are now stale. It
// then has the same connections as the active director, d2.
func (l *lab) comeBackStale(t *testing.T) {
	t.Helper()
	const added = "10.9.0.101:82" // unknown to d1's kernel
	l.serveOn(l.prefix+"n21", "82")
	l.d2.mustHA("service", "add", "tcp://"+added, "--scheduler", "rr")
	l.d2.mustHA("destination", "add", "tcp://"+added, "10.1.0.21:82", "--forward", "masq")
	unassigned := l.open(l.client, added)
	second := l.prefix + "r21" // another client of the persistent service
	l.open(second, persistentService)

	now := l.d2.entries()
	service := l.idle[0].To.String()
	swapped := func(client, service string) (server netip.AddrPort) {
		is := now["TCP "+client+" "+service]
		if strings.Contains(is, ".21:") {
			return netip.MustParseAddrPort(strings.Replace(is, ".21:", ".22:", 1))
		}
		return netip.MustParseAddrPort(strings.Replace(is, ".22:", ".21:", 1))
	}
	at := netip.MustParseAddrPort
	established := l.idle[0].From.String()
	wrong := []record{
		{at(established), at(service), swapped(established, service), toldRoute, 900},
		{at("10.9.0.21:0"), at(persistentService), swapped("10.9.0.21:0", persistentService), toldTemplate | toldMasq, 300},
		{at("10.8.255.1:1"), at(service), at("10.9.0.21:80"), toldRoute, 900}, // d2 does not have it
		{at(unassigned.From.String()), at(added), at("10.1.0.21:82"), toldMasq, 900},
	}
	l.d1.tell(wrong, func() error {
		has := l.d1.entries()
		for _, r := range wrong {
			if key := fmt.Sprintf("TCP %s %s", r.client, r.virtual); has[key] != r.server.String() {
				return fmt.Errorf("%s: %q, want %s", key, has[key], r.server)
			}
		}
		return nil
	})

	l.d1.start()
	l.awaitWithin(comparing, "the same connections on both directors", func() error {
		if own, active := l.d1.entries(), l.d2.entries(); !maps.Equal(own, active) {
			return differences(own, active)
		}
		return unless(l.d1.assigned()[added+" 10.1.0.21:82"] == 1, "the connection to %s is not assigned to its destination", added)
	})
}

// differences returns an error with the first few keys whose values differ.
func differences(own, active map[string]string) error {
	var lines []string
	for key := range active {
		if own[key] != active[key] {
			lines = append(lines, fmt.Sprintf("%s: %v, want %v", key, own[key], active[key]))
		}
	}
	for key := range own {
		if _, ok := active[key]; !ok {
			lines = append(lines, fmt.Sprintf("%s: %v, want none", key, own[key]))
		}
	}
	return fmt.Errorf("%d differ:\n%s", len(lines), strings.Join(lines[:min(len(lines), 10)], "\n"))
}

// TestWarmPlannedMoves moves 100 idle connections four times, and opens 100 more meanwhile. More runs mean
// more of both.
func TestWarmPlannedMoves(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	t.Parallel()
	connections, moves := 100*min(runs(t), 10), max(runs(t), 4)
	w := startWarm(t)
	// Connections soon reuse the ports of earlier ones, so a stale entry does harm.
	w.net().Sysctl(w.client, "net.ipv4.ip_local_port_range=32768 33767")
	w.d2.start()
	w.awaitVoters(w.d1, "d1", "d2", "w1")
	w.openIdle(1 + connections/len(heldServices))
	w.movePlanned(t, moves, max(connections/moves, 4))
}

// movePlanned moves the active role between the directors in a series of transfers and drains, while a
// client opens connections. A quarter of the connections stays idle until the last move. No connection
// may be lost, however young it is.
func (l *lab) movePlanned(t *testing.T, moves, each int) {
	t.Helper()
	from, to := l.d1, l.d2
	if l.awaitLeader() == l.d2 {
		from, to = l.d2, l.d1
	}
	resting := l.idle
	var busy []session
	for move := range moves {
		l.awaitWarm(to)
		awaitYoung, stop := l.keepOpening()
		awaitYoung(each / 2)
		what := transfer
		if move%2 == 1 {
			what = drain
		}
		l.await(string(what), func() (err error) { // the leader may not know yet that the other director is eligible
			args := map[event][]string{transfer: {"transfer", to.name}, drain: {"drain", from.name}}[what]
			if out, code := to.ha(args...); code != 0 {
				err = errors.New(out)
			}
			return err
		})
		l.awaitVIP(to)
		opened := stop(each)
		if what == drain {
			to.mustHA("undrain", from.name)
		}

		resting, busy = append(resting, opened[:len(opened)/4]...), append(busy, opened[len(opened)/4:]...)
		ask := busy
		if move == moves-1 {
			ask = append(ask, resting...)
		}
		lost, why := dead(ask)
		t.Logf("%s from %s to %s: %d of %d connections alive, %d more at rest", what, from.name, to.name, len(ask)-len(lost), len(ask), len(resting))
		if len(lost) > 0 {
			t.Fatalf("%s from %s to %s: %d connections lost:\n%v", what, from.name, to.name, len(lost), why)
		}
		from, to = to, from
	}
}

// keepOpening opens one connection after the other. await waits until there are that many. stop does so too, and then
// ends the opening and returns them.
func (l *lab) keepOpening() (await func(count int), stop func(count int) []session) {
	var (
		sessions []session
		opened   atomic.Int32
		opening  sync.WaitGroup
	)
	ctx, cancel := context.WithCancel(l.t.Context())
	l.t.Cleanup(opening.Wait)
	opening.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			time.Sleep(20 * time.Millisecond)
			s, err := connect(l.client, heldServices[i%len(heldServices)])
			if l.t.Cleanup(s.Close); err != nil {
				continue
			}
			if err := s.Ping(patience); err != nil {
				l.t.Errorf("new connection to %s: %v", s.To, err)
				continue
			}
			sessions = append(sessions, s)
			opened.Add(1)
		}
	})
	await = func(count int) {
		l.await("new connections", func() error {
			has := int(opened.Load())
			return unless(has >= count, "%d of %d", has, count)
		})
	}
	return await, func(count int) []session { await(count); cancel(); opening.Wait(); return sessions }
}

// TestWarmWithoutMulticast: the standbys get no messages from the active director's kernel, and still
// know slow connections. These survive a transfer and a failover.
func TestWarmWithoutMulticast(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	t.Parallel()
	c := newLab(t, threeNodes, owning(syncTable+"sync: {transport: multicast}\n"), withProfile("wan"))
	for _, last := range []string{"21", "22"} {
		c.realServer("r"+last, "10.9.0."+last, "10.9.0.100", "10.9.0.101")
	}
	client := c.prefix + "c2"
	c.host(client, "10.9.0.51")
	for _, n := range c.nodes { // its own messages, to its own backup daemon, still arrive
		c.run("ip", "netns", "exec", n.ns, "nft", "table netdev deaf { chain in { type filter hook ingress device eth0 priority 0; ip saddr != "+n.address+" ip daddr 224.0.0.81 drop; }; }")
	}
	c.start()
	owner := c.owner()
	for _, standby := range c.others(owner) {
		c.awaitWarm(standby)
	}
	slow := c.checkSlow(t, client, owner)
	answer := func(after string) {
		for _, conn := range slow {
			if err := conn.Ping(patience); err != nil {
				t.Fatalf("after %s: %v", after, err)
			}
		}
	}
	next := c.others(owner)[0]
	owner.mustHA("transfer", next.name)
	c.awaitVIP(next)
	answer("a transfer")
	next.kill(syscall.SIGKILL)
	c.awaitVIP(c.part(c.others(next)...).awaitLeader())
	answer("a failover")
}
