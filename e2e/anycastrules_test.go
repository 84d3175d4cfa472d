package e2e_test

import (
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
)

// An anycastPart is a test that applies its own table, and leaves all directors running.
type anycastPart struct {
	name string
	run  func(*lab)
}

// runAnycastParts runs the parts in one lab.
func runAnycastParts(t *testing.T, parts []anycastPart) {
	const portsPerPart = 6000
	a := newLab(t, threeNodes, anycast(3), ownerByRoute)
	a.startWith(echoes("", byLoad, 1, 1))
	for i, part := range parts {
		t.Run(part.name, func(sub *testing.T) {
			a.t = sub
			defer func() { a.t = t }()

			// The directors still have the connections of earlier parts, whose tables chose other servers for a port.
			first := 20000 + i*portsPerPart
			a.net().Sysctl(a.client, fmt.Sprintf("net.ipv4.ip_local_port_range=%d %d", first, first+portsPerPart-1))

			a.steer()
			a.awaitRoute(a.directors...)
			part.run(a)
		})
	}
}

// TestAnycastRules tries what must hold because a flow's packets may pass any director.
func TestAnycastRules(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	runAnycastParts(t, []anycastPart{
		{"comparisons only add", (*lab).checkOnlyAdds},
		{"masq", (*lab).checkMasq},
		{"persistence", (*lab).checkPersistence},
		{"too big", (*lab).checkTooBig},
		{"moved handshake", (*lab).checkMovedHandshake},
		{"unknown packets", (*lab).checkUnknownPackets},
		{"one verdict", (*lab).checkOneVerdict},
	})
}

// checkOnlyAdds gives each director connections that no other one knows. Comparisons must spread them, and end none.
func (l *lab) checkOnlyAdds() {
	for _, n := range l.directors {
		n.kill(syscall.SIGKILL)
	}
	sessions := l.openMany(60)
	if has := l.directors[0].connections(); !slices.ContainsFunc(sessions, func(s session) bool { return has[s.From.String()].state == "" }) {
		l.t.Fatal("d1 knows all connections without an agent, so this proves nothing")
	}
	l.startAll()
	l.awaitAnycast(l.directors...)
	l.awaitKnown(sessions, l.directors...)
	l.apply(edge("") + tunnelled("tcp", echoPort, byLoad, 0, 1, 1))
	time.Sleep(20 * time.Second) // further rounds
	for _, n := range l.directors {
		l.steer(detour{"", n})
		l.checkAlive("through "+n.name, sessions)
	}
}

func (l *lab) checkMasq() {
	leader := l.awaitLeader()
	before := leader.ipvsadm("-Sn")
	table := edge("") + strings.ReplaceAll(tunnelled("tcp", echoPort, byFlow, 1), "tunnel", "masq")
	if out, code := leader.haInput(table, "apply", "-f", "-"); code == 0 || !strings.Contains(out, "masq") {
		l.t.Errorf("apply: exit %d: %s", code, out)
	}
	if after := leader.ipvsadm("-Sn"); after != before {
		l.t.Errorf("the kernel has changed:\n%s", after)
	}
}

// checkSameChoices fails the test unless each client reaches one server through all directors. It returns those servers.
func (l *lab) checkSameChoices() (servers []string) {
	l.t.Helper()
	for i, n := range l.directors {
		l.steer(detour{"", n})
		for client := range 40 {
			name := l.nameOf(1+client, anycastVIPs[client%2])
			if i == 0 {
				servers = append(servers, name)
			} else if name != servers[client] {
				l.t.Errorf("client %d reaches %s through d1, and %s through %s", 1+client, servers[client], name, n.name)
			}
		}
	}
	l.steer()
	if slices.Min(servers) == slices.Max(servers) {
		l.t.Errorf("all clients reach %s", servers[0])
	}
	return servers
}

// checkPersistence switches sync off, because a client's parallel connections are quicker than any sync.
func (l *lab) checkPersistence() {
	const persistent = ", persistence: {timeout: 5m}"
	if out := l.awaitLeader().mustApply(edge("")+tunnelled("tcp", namePort, byLoad+persistent, 1, 1, 1), "plan", "-f", "-"); !strings.Contains(out, "mh") {
		l.t.Errorf("plan does not recommend mh:\n%s", out)
	}
	l.apply(withoutSync + edge("") + tunnelled("tcp", namePort, byAddress+persistent, 1, 1, 1))
	l.checkSameChoices()
}

// checkTooBig sends the router's ICMP errors to a director that has never seen the connection.
func (l *lab) checkTooBig() {
	l.apply(withoutSync + edge("") + tunnelled("tcp", bulkPort, byFlow, 1, 1, 1))
	l.steer(detour{"", l.directors[0]})
	l.ip(l.router, "link set ethc mtu 1280", "rule add iif lo to 192.0.2.6 table 2")
	l.runIn(l.router, "ip", "-6", "rule", "add", "iif", "lo", "to", anycastVIPs[1].String(), "table", "2")
	defer l.ip(l.router, "link set ethc mtu 1500")
	for client := 101; client <= 110; client++ { // a server remembers the size for each address
		if text, err := l.fetch(client, anycastVIPs[client%2], bulkPort, deadAfter); err != nil || len(text) != bulkSize {
			l.t.Fatalf("client %d has got %d bytes: %v", client, len(text), err)
		}
	}
	l.awaitScheduled(bulkPort, l.directors[1]) // it has got the errors
}

const synOnly = "tcp flags & (syn | ack) == syn"

func (l *lab) checkMovedHandshake() {
	l.apply(edge("") + tunnelled("tcp", echoPort, byFlow, 1, 1, 1))
	l.awaitAnycast(l.directors...)
	l.steer(detour{synOnly, l.directors[0]}, detour{"", l.directors[1]})
	l.checkAlive("SYN through d1, the rest through d2", l.openMany(30))
}

// checkUnknownPackets: without mh, a packet that overtakes its sync record is sent again, and one that has none is reset.
func (l *lab) checkUnknownPackets() {
	l.apply(edge("") + tunnelled("tcp", echoPort, byLoad, 1, 1, 1))
	l.awaitAnycast(l.directors...)
	l.steer(detour{"tcp flags & psh == psh", l.directors[1]}, detour{"", l.directors[0]})
	l.checkAlive("handshake through d1, data through d2", l.openMany(20))

	l.steer(detour{synOnly, l.directors[0]}, detour{"", l.directors[1]})
	for _, vip := range anycastVIPs {
		began := time.Now()
		conn, err := connect(l.client, netip.AddrPortFrom(vip, echoPort))
		must(l.t, err)
		err = conn.Ping(deadAfter)
		conn.Close()
		l.t.Logf("unknown flow to %s: %v after %v", vip, err, time.Since(began))
		if !errors.Is(err, syscall.ECONNRESET) {
			l.t.Error("want a reset")
		}
	}
}

// checkOneVerdict hides a server from more and more directors, and restarts one with an empty kernel while the server is down.
func (l *lab) checkOneVerdict() {
	l.apply(edge("") + tunnelled("tcp", namePort, byAddress+", checks: [tcp]", 1, 1, 1))
	l.awaitAnycastChecked(namePort, 3)
	hidden := func(directors ...*node) (matches []string) {
		for _, n := range directors {
			from := fmt.Sprintf("iifname eth%d ", slices.Index(l.directors, n)+1)
			matches = append(matches, from+"ip daddr 10.8.0.21", from+"ip6 daddr 2001:db8:88::21")
		}
		return matches
	}
	standbys := l.but(l.awaitLeader())
	l.sever(hidden(standbys[0])...)
	l.awaitState(api.GroupReserve, standbys[0])
	l.awaitAnycast(l.but(standbys[0])...)

	l.sever(hidden(standbys...)...)
	for end := time.Now().Add(15 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if hops, err := l.nextHops(anycastVIPs[0]); err != nil || len(hops) < 2 {
			l.logs()
			l.t.Fatalf("more than half have left: the router uses %v, %v", hops, err)
		}
	}

	l.sever(hidden(l.directors...)...)
	l.await("r1 down on all directors", func() error {
		for _, n := range l.directors {
			for line := range strings.Lines(n.ipvsadm("-Sn")) {
				if (strings.Contains(line, ".21:") || strings.Contains(line, ":21]")) && !strings.Contains(line, "-w 0") {
					return fmt.Errorf("%s: %s", n.name, line)
				}
			}
		}
		return nil
	})
	standbys[0].kill(syscall.SIGTERM)
	standbys[0].ipvsadm("-C")
	standbys[0].start()
	l.awaitAnycast(l.directors...)
	l.checkSameChoices()
}
