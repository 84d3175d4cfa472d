package e2e_test

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestUpgradeOfAPair upgrades a pair with default timings from the previous release, and takes that back, each time the
// standby first. Busy and silent connections of each forwarding method must survive, and no mixture of versions may have a fault.
func TestUpgradeOfAPair(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full) // TestUpgrade has three nodes, and TestUpgradeOfNATInGroups a pair
	old := released(t, newest)
	l := newLab(t, aPair, owning(heldTable), heldServers, withSecret, withProgram(old))
	l.start()

	client, first := l.prefix+"c2", l.owner()
	silent := l.openSilent(client, newOldHost(first).flows)
	busy := l.hold(client, 30, heldServices...)
	busy.awaitMature()
	busy.pause <- true // the same connections must survive all steps
	come := l.newcomers(client, 200*time.Millisecond, heldServices...)
	began := time.Now()

	replaceBoth := func(what, program string) {
		owner := l.awaitLeader()
		for _, n := range []*node{l.others(owner)[0], owner} {
			n.kill(syscall.SIGTERM)
			n.program = program
			n.start()
			l.awaitWhole()
			l.staysFaultless(what + " of " + n.name)

			s := busy.survey(began, come.awaitServed(l, time.Now()))
			if s.old < 30 || s.oldAlive < s.old || s.youngAlive < s.young {
				t.Fatalf("after %s of %s: %v\n%v", what, n.name, s, s.deaths)
			}
		}

		l.survive(what, silent)
	}

	replaceBoth("the upgrade", "")
	replaceBoth("the downgrade", old)
}

// staysFaultless requires a passing check, and then that no node reports more than notes for as long as the slowest
// verdict about clients takes.
func (l *lab) staysFaultless(step string) {
	l.t.Helper()
	l.await("a passing check after "+step, func() error {
		out, code := l.nodes[0].ha("status", "--check")
		return unless(code == 0, "%s", out)
	})

	for end := time.Now().Add(40 * time.Second); time.Now().Before(end); time.Sleep(2 * time.Second) {
		for _, n := range l.nodes {
			status, err := n.status()
			must(l.t, err)

			faults := slices.DeleteFunc(status.Faults, func(f api.Fault) bool { return f.Severity == api.Note })
			if len(faults) > 0 {
				l.t.Fatalf("after %s, %s reports %+v", step, n.name, faults)
			}
		}
	}
}
