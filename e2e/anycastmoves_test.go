package e2e_test

import (
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/testenv"
)

// silenceLimit is what a host loss may cost a flow with BFD at 3 x 100 ms.
const silenceLimit = 400 * time.Millisecond

// TestAnycastMoves tries what the clients notice when the routes change.
func TestAnycastMoves(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Long)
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
func (a *lab) openPinned(groupKeys string) []session {
	a.t.Helper()
	a.apply(echoes(groupKeys, byLoad, 1, 0))
	sessions := a.openMany(40)
	a.apply(echoes(groupKeys, byLoad, 0, 1))
	a.mature(sessions, a.directors...)
	return sessions
}

func (a *lab) checkRollingRestart() {
	sessions := a.openPinned("")
	a.checkNoLoss("a rolling restart", func() {
		for _, n := range a.directors {
			n.kill(syscall.SIGTERM)
			a.awaitRoute(a.but(n)...)
			n.start()
			a.awaitAnycast(a.directors...)
		}
	})
	a.checkAlive("rolling restart", sessions)
}

func (a *lab) checkHostLoss() {
	a.loseLeader(a.openPinned(""))
	a.awaitAnycast(a.directors...)
}

// loseLeader disconnects the leader until the router has noticed, and checks what that costs the clients.
func (a *lab) loseLeader(sessions []session) {
	a.t.Helper()
	lost := a.awaitLeader()
	flows := a.flowsDuring(48, 20*time.Millisecond, func() { // none of 48 passes a given director once in 10^8 runs
		a.unplug(lost)
		a.await("route around "+lost.name, func() error { return a.avoids(lost) })
	})
	defer a.cable(lost.ns, "up")
	a.t.Logf("longest silence of a flow: %v", flows.silence)
	if flows.lost == 0 || paced() && flows.silence > silenceLimit {
		a.t.Errorf("%+v, want some loss and at most %v of silence", flows, silenceLimit)
	}
	a.checkAlive("host loss", sessions)
}

// checkOrdinaryVIPs moves services with one owner, beside those of the group.
func (a *lab) checkOrdinaryVIPs() {
	owned := strings.NewReplacer(anycastVIPs[0].String(), ownedVIPs[0].String(), anycastVIPs[1].String(), ownedVIPs[1].String())
	table := func(weights ...int) string {
		return echoes("", byLoad, weights...) + owned.Replace(tunnelled("tcp", echoPort, byLoad, weights...))
	}
	a.apply(table(1, 0))
	first := a.awaitLeader()
	a.await("route to the owner", func() error { return a.routes(ownedVIPs, first) })
	sessions := a.openMany(40)
	for i := range 10 {
		to := netip.AddrPortFrom(ownedVIPs[i%2], echoPort)
		sessions = append(sessions, session{to, time.Now(), a.open(a.client, to.String())})
	}
	a.apply(table(0, 1))
	next := a.but(first)[0]
	a.checkNoLoss("a transfer", func() {
		first.mustHA("transfer", next.name, "--timeout", "1m")
		a.await("route to the next owner", func() error { return a.routes(ownedVIPs, next) })
	})
	a.checkAlive("transfer", sessions)
	a.loseLeader(sessions)
	a.awaitAnycast(a.directors...)
}

// checkFallback lets the only server of the services fail.
func (a *lab) checkFallback() {
	const checked = byLoad + ", checks: [tcp]"
	a.apply(edge(", fallback: none") + tunnelled("tcp", echoPort, checked, 1))
	a.awaitAnycast(a.directors...)
	a.awaitAnycastChecked(echoPort, 1)
	a.backends[0].kill()
	defer a.backends[0].start()
	a.awaitState(api.GroupWithdrawn, a.directors...)
	a.awaitRoute()
	a.apply(edge("") + tunnelled("tcp", echoPort, checked, 1))
	a.awaitAnycast(a.directors...)
}

func (a *lab) checkServeOne() {
	sessions := a.openPinned(", serve: one")
	first := a.awaitOnlyLeader()
	next := a.but(first)[0]
	a.checkNoLoss("a transfer", func() {
		first.mustHA("transfer", next.name, "--timeout", "1m")
		a.awaitRoute(next)
	})
	a.checkAlive("transfer", sessions)
	a.loseLeader(sessions)
	a.awaitOnlyLeader()
}

// checkServeOneLeaves drains the only director that serves, and stops its successor.
func (a *lab) checkServeOneLeaves() {
	sessions := a.openPinned(", serve: one")
	first := a.awaitOnlyLeader()
	a.checkNoLoss("a drain", func() {
		first.mustHA("drain", first.name, "--timeout", "1m")
		a.awaitOnlyLeader()
	})
	first.mustHA("undrain", first.name)
	a.awaitEligible(first, "")
	next := a.awaitOnlyLeader()
	a.checkNoLoss("a stop", func() {
		next.kill(syscall.SIGTERM)
		next.start()
		a.awaitOnlyLeader()
	})
	a.checkAlive("drain and stop", sessions)
	a.apply(echoes("", byLoad, 1, 1))
	a.awaitAnycast(a.directors...)
}
