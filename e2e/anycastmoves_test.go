package e2e_test

import (
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// silenceLimit is what a host loss may cost a flow with BFD at 3 x 100 ms.
const silenceLimit = 400 * time.Millisecond

// TestAnycastMoves tries what the clients notice when the routes change.
func TestAnycastMoves(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	runAnycastParts(t, []anycastPart{
		{"rolling restart", (*lab).checkRollingRestart},
		{"host loss", (*lab).checkHostLoss},
		{"ordinary VIPs", (*lab).checkOrdinaryVIPs},
		{"fallback", (*lab).checkFallback},
		{"serve one, drain and stop", (*lab).checkServeOneLeaves},
		{"serve one", (*lab).checkServeOne}, // last: it leaves a table with one serving director
	})
}

// openPinned opens connections that survive only on directors that know them: their server gets no new ones.
func (l *lab) openPinned(groupKeys string) []session {
	l.t.Helper()
	l.apply(echoes(groupKeys, byLoad, 1, 0))
	sessions := l.openMany(40)
	l.apply(echoes(groupKeys, byLoad, 0, 1))
	l.mature(sessions, l.directors...)
	return sessions
}

func (l *lab) checkRollingRestart() {
	sessions := l.openPinned("")
	l.checkNoLoss("a rolling restart", func() {
		for _, n := range inFull(2, l.directors...) {
			n.kill(syscall.SIGTERM)
			l.awaitRoute(l.but(n)...)
			n.start()
			l.awaitAnycast(l.directors...)
		}
	})
	l.checkAlive("rolling restart", sessions)
}

func (l *lab) checkHostLoss() {
	l.loseLeader(l.openPinned(""))
	l.awaitAnycast(l.directors...)
}

// loseLeader disconnects the leader until the router has noticed, and checks what that costs the clients.
func (l *lab) loseLeader(sessions []session) {
	l.t.Helper()
	lost := l.awaitLeader()
	flows := l.flowsDuring(48, 20*time.Millisecond, func() { // none of 48 passes a given director once in 10^8 runs
		l.changePort(lost.ns, "eth0", netlink.LinkSetDown)
		l.await("route around "+lost.name, func() error { return l.avoids(lost) })
	})
	defer l.net().Cable(lost.ns, true)
	l.t.Logf("longest silence of a flow: %v", flows.silence)
	if flows.lost == 0 || paced() && flows.silence > silenceLimit {
		l.t.Errorf("%+v, want some loss and at most %v of silence", flows, silenceLimit)
	}
	l.checkAlive("host loss", sessions)
}

// checkOrdinaryVIPs moves services with one owner, beside those of the group.
func (l *lab) checkOrdinaryVIPs() {
	owned := strings.NewReplacer(anycastVIPs[0].String(), ownedVIPs[0].String(), anycastVIPs[1].String(), ownedVIPs[1].String())
	table := func(weights ...int) string {
		return echoes("", byLoad, weights...) + owned.Replace(tunnelled("tcp", echoPort, byLoad, weights...))
	}
	l.apply(table(1, 0))
	first := l.awaitLeader()
	l.await("route to the owner", func() error { return l.routes(ownedVIPs, first) })
	sessions := l.openMany(40)
	for i := range 10 {
		to := netip.AddrPortFrom(ownedVIPs[i%2], echoPort)
		sessions = append(sessions, l.open(l.client, to.String()))
	}
	l.apply(table(0, 1))
	next := l.but(first)[0]
	l.checkNoLoss("a transfer", func() {
		first.mustHA("transfer", next.name, "--timeout", "1m")
		l.await("route to the next owner", func() error { return l.routes(ownedVIPs, next) })
	})
	l.checkAlive("transfer", sessions)
	l.loseLeader(sessions)
	l.awaitAnycast(l.directors...)
}

// checkFallback lets the only server of the services fail.
func (l *lab) checkFallback() {
	const checked = byLoad + ", checks: [tcp]"
	l.apply(edge(", fallback: none") + tunnelled("tcp", echoPort, checked, 1))
	l.awaitAnycast(l.directors...)
	l.awaitAnycastChecked(echoPort, 1)
	l.backends[0].kill()
	defer l.backends[0].start()
	l.awaitState(api.GroupWithdrawn, l.directors...)
	l.awaitRoute()
	l.apply(edge("") + tunnelled("tcp", echoPort, checked, 1))
	l.awaitAnycast(l.directors...)
}

func (l *lab) checkServeOne() {
	sessions := l.openPinned(", serve: one")
	first := l.awaitOnlyLeader()
	next := l.but(first)[0]
	l.checkNoLoss("a transfer", func() {
		first.mustHA("transfer", next.name, "--timeout", "1m")
		l.awaitRoute(next)
	})
	l.checkAlive("transfer", sessions)
	l.loseLeader(sessions)
	l.awaitOnlyLeader()
}

// checkServeOneLeaves drains the only director that serves, and stops its successor.
func (l *lab) checkServeOneLeaves() {
	sessions := l.openPinned(", serve: one")
	first := l.awaitOnlyLeader()
	l.checkNoLoss("a drain", func() {
		first.mustHA("drain", first.name, "--timeout", "1m")
		l.awaitOnlyLeader()
	})
	first.mustHA("undrain", first.name)
	l.awaitEligible(first, "")
	next := l.awaitOnlyLeader()
	l.checkNoLoss("a stop", func() {
		next.kill(syscall.SIGTERM)
		next.start()
		l.awaitOnlyLeader()
	})
	l.checkAlive("drain and stop", sessions)
	l.apply(echoes("", byLoad, 1, 1))
	l.awaitAnycast(l.directors...)
}
