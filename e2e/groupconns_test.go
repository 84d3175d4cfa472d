package e2e_test

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/testenv"
)

// TestGroupConnections has a service in each of two groups with different owners. Planned moves must lose no connection,
// and the loss of either owner none of safeAge.
func TestGroupConnections(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Long)
	moves, losses := max(runs(t), 2), 4 // each owner is lost while it leads, and while it does not
	for _, f := range []formation{threeNodes, aPair} {
		t.Run(string(f), func(t *testing.T) {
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
func (s *lab) moveGroup(move int, held []session) []session {
	s.t.Helper()
	group := groupNames[1+move%2]
	before := s.awaitCalmGroups()
	others := s.others(before[group])
	heir := others[move/4%len(others)]
	s.awaitEcho(s.client, pairVIP)
	s.awaitEcho(s.client, pairVIP6)
	began, repeated := time.Now(), s.repeatedHandshakes(s.client)
	clients := s.newcomersWithin(patience, s.client, 10*time.Millisecond, youngServices[:]...)
	clients.awaitServed(s, began)
	held = append(held, s.openNext(), s.openNext())
	func() {
		clients.stay.Lock() // no sync records of ending connections then push the youngest ones out of the kernel
		defer clients.stay.Unlock()
		heir.mustHA("transfer", heir.name, "--group", group)
	}()
	end := clients.awaitServed(s, time.Now().Add(500*time.Millisecond)) // until after the relay
	clients.close()
	before[group] = heir
	for name, owner := range s.awaitCalmGroups() {
		if owner != before[name] {
			s.t.Errorf("%s owns group %s, want %s", owner.name, name, before[name].name)
		}
	}
	if failures := clients.unserved(began, end); len(failures) > 0 {
		s.t.Errorf("%d clients were not served, the first one at %v", len(failures), failures[0])
	}
	if n := s.repeatedHandshakes(s.client) - repeated; n > 0 {
		s.t.Errorf("clients retransmitted %d SYNs: %v", n, clients.slow)
	}
	if _, why := dead(held); why != nil {
		s.t.Errorf("held connections died:\n%v", why)
	}
	if s.t.Failed() {
		s.logs()
		s.t.Fatalf("that was move %d, of group %s to %s", move+1, group, heir.name)
	}
	return held
}
