package e2e_test

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestGroupConnections has a service in each of two groups with different owners. Planned moves must lose no connection,
// and the loss of either owner none of safeAge.
func TestGroupConnections(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	moves, losses := max(runs(t), 2), 4 // each owner is lost while it leads, and while it does not
	for _, f := range []formation{threeNodes, aPair} {
		t.Run(string(f), func(t *testing.T) {
			fullUnless(t, f == threeNodes) // TestNATMoves has a pair with groups
			s := newLab(t, f, ownedGroups, youngServers)
			s.lengthenBacklog()
			s.startWith(youngTable)
			s.arrange("a", "b", true)
			var held []session
			for move := range moves {
				held = s.moveGroup(move, held)
			}
			t.Logf("%d moves; all %d held connections have survived", moves, len(held))
			timed(t)
			var sum share
			for loss := range losses {
				hit, leads := loss%2, loss < 2 == (f == threeNodes)
				former := s.arrange(groupNames[1+hit], groupNames[2-hit], leads)[groupNames[1+hit]]
				why := s.loseHost(former, 50, &sum)
				if why == nil {
					_, why = dead(held)
				}
				if why != nil {
					s.logs()
					t.Fatalf("loss %d, of %s: %v survived:\n%v", loss+1, former.name, sum, why)
				}
			}
			t.Logf("%d host losses: %v survived", losses, sum)
		})
	}
}

// moveGroup moves the two groups in turn, while clients connect to both. It adds connections to held just before.
func (l *lab) moveGroup(move int, held []session) []session {
	l.t.Helper()
	group := groupNames[1+move%2]
	before := l.awaitCalmGroups()
	others := l.others(before[group])
	heir := others[(move+move/4)%len(others)]
	l.awaitEcho(l.client, pairVIP)
	l.awaitEcho(l.client, pairVIP6)
	began, repeated := time.Now(), l.repeatedHandshakes(l.client)
	clients := l.newcomersWithin(patience, l.client, 10*time.Millisecond, youngServices[:]...)
	clients.awaitServed(l, began)
	held = append(held, l.openNext(), l.openNext())
	func() {
		clients.stay.Lock() // no sync records of ending connections then push the youngest ones out of the kernel
		defer clients.stay.Unlock()
		heir.mustHA("transfer", heir.name, "--group", group)
	}()
	end := clients.awaitServed(l, time.Now().Add(500*time.Millisecond)) // until after the relay
	clients.close()
	before[group] = heir
	for name, owner := range l.awaitCalmGroups() {
		if owner != before[name] {
			l.t.Errorf("%s owns group %s, want %s", owner.name, name, before[name].name)
		}
	}
	if failures := clients.unserved(began, end); len(failures) > 0 {
		l.t.Errorf("%d clients were not served, the first one at %v", len(failures), failures[0])
	}
	if n := l.repeatedHandshakes(l.client) - repeated; n > 0 {
		l.t.Errorf("clients retransmitted %d SYNs: %v", n, clients.slow)
	}
	if _, why := dead(held); why != nil {
		l.t.Errorf("held connections died:\n%v", why)
	}
	if l.t.Failed() {
		l.logs()
		l.t.Fatalf("that was move %d, of group %s to %s", move+1, group, heir.name)
	}
	return held
}
