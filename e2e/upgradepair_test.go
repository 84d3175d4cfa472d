package e2e_test

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestUpgradeOfAPair upgrades a pair with default timings from the newest release, the standby first. Busy and silent
// connections of each forwarding method must survive, and no mixture of versions may have a fault.
func TestUpgradeOfAPair(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full) // TestUpgrade has three nodes, and TestUpgradeOfNATInGroups a pair
	l := newLab(t, aPair, owning(heldTable), heldServers, withSecret, withProgram(released(t, newest)))
	l.start()

	client, first := l.prefix+"c2", l.owner()
	silent := l.openSilent(client, newOldHost(first).flows)
	busy := l.hold(client, 30, heldServices...)
	busy.awaitMature()
	busy.pause <- true // the same connections must survive all steps
	come := l.newcomers(client, 200*time.Millisecond, heldServices...)
	began := time.Now()

	for _, n := range []*node{l.others(first)[0], first} {
		n.kill(syscall.SIGTERM)
		n.program = ""
		n.start()
		l.awaitWhole()
		l.staysFaultless("the upgrade of " + n.name)

		s := busy.survey(began, come.awaitServed(l, time.Now()))
		if s.old < 30 || s.oldAlive < s.old || s.youngAlive < s.young {
			t.Fatalf("after the upgrade of %s: %v\n%v", n.name, s, s.deaths)
		}
	}

	l.survive("the upgrade", silent)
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
