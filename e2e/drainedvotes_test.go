package e2e_test

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestDrainedDirectorsCanBeStopped drains three voting standbys of seven directors, and stops them at once.
func TestDrainedDirectorsCanBeStopped(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Campaign, testenv.NativeCampaign)
	t.Parallel()
	l := newLab(t, named("d1", "d2", "d3", "d4", "d5", "d6", "d7"))
	for i, n := range l.nodes {
		if n.cluster = unhurried; i >= 3 {
			n.expect = 0
		}
	}
	l.startAll()
	voters, _ := l.awaitSeats(l.nodes[0])
	leader := l.awaitLeader()
	voters = slices.DeleteFunc(voters, func(n *node) bool { return n == leader })
	for _, n := range voters[:3] {
		if out := leader.mustHA("drain", n.name); strings.Contains(out, "warning") {
			t.Errorf("drain %s: %s", n.name, out)
		}
	}
	for _, n := range voters[:3] {
		n.kill(syscall.SIGKILL)
	}
	leader.mustHA("prefer", leader.name, "60")

	// Four run. Wherever the votes are, the majority needs one of two more drained directors.
	running := slices.DeleteFunc(l.others(leader), func(n *node) bool { return slices.Contains(voters[:3], n) })
	leader.mustHA("drain", running[0].name)
	leader.says(0, "would lose the majority", "drain", running[1].name)
}
