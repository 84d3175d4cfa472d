package e2e_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestTakeoverByAPair follows "Take over on the same hosts" in docs/migration.md. The connections that were opened
// through keepalived must survive that, and then the loss of either host.
func TestTakeoverByAPair(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	l := newLab(t, named("k1", "k2"), routed)
	k1, k2 := l.nodes[0], l.nodes[1]
	d1, d2 := l.newNode("d1", k1.address, k1.ns), l.newNode("d2", k2.address, k2.ns)
	p := l.part(d1, d2)
	p.formation = aPair
	k := l.takeover(k1, k2)
	idle := k.openSilent()

	d1.nice, d2.nice = -15, -15
	k.paste(d1, d2)
	p.startAll()
	k.onTheSameHosts(p, d2, owners{api.DefaultGroup: d1})
	for range 2 * min(runs(t), 5) {
		p.awaitWhole()
		k.held.pause <- false
		k.held.awaitMature()
		k.held.pause <- true
		former, struck := p.owner(), time.Now()
		boot := powerCut(p, former)
		p.awaitOther(former)
		s := k.held.survey(struck, k.come.awaitServed(p, time.Now()))
		t.Logf("loss of %s: %v", former.name, s)
		if s.old < 200 || len(s.deaths) > 0 {
			t.Fatalf("loss of %s: %d of %d old connections died:\n%s", former.name, len(s.deaths), s.old, strings.Join(s.deaths, "\n"))
		}
		p.survive("loss of "+former.name, idle)
		boot()
		p.awaitWhole()
		if p.owner() == former {
			t.Fatalf("%s has taken the VIP back", former.name)
		}
	}
}

// TestLoneDirectorChecksAndRunsHooks checks that a director without a majority takes a failed real server out and
// puts it back, and runs its hooks once for each change of its role.
func TestLoneDirectorChecksAndRunsHooks(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	p := newLab(t, aPair, owning(checkedTable), checkedServers(pairVIP), slowly, withHooks) // this test counts the changes of a role
	p.begin()
	a := p.owner()
	b := p.others(a)[0]
	b.checker()
	b.awaitHooked("standby")

	boot := powerCut(p, a)
	b.awaitHooked("standby active")
	server := p.servers[0]
	p.awaitChecked(b)
	server.kill()
	out := p.awaitWeights(p.without(server), b)
	p.come.awaitServed(p, out)
	p.checkSpread("alone", out, server)
	server.start()
	p.awaitWeights(p.without(nil), b)

	boot()
	p.awaitWhole()
	b.mustHA("transfer")
	b.awaitHooked("standby active standby")
}
