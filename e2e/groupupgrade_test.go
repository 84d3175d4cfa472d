package e2e_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestGroupUpgrade: one member of a release without groups with one owner makes the cluster refuse them, whoever leads.
// They work once it is upgraded.
func TestGroupUpgrade(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	old := released(t, beforeGroups)
	for _, f := range []formation{threeNodes, aPair} {
		t.Run(string(f), func(t *testing.T) {
			alongside(t)
			g := newLab(t, f, echoedVIPs)
			current, last := g.nodes[0], g.nodes[len(g.nodes)-1]
			last.program = old
			g.startAll()
			g.mustTake(tableOfVIPs(groupVIPs["default"]))
			for _, leader := range []*node{last, current} {
				if g.awaitOwners("default")["default"] != leader {
					leader.mustHA("transfer", leader.name)
				}
				for n, words := range map[*node]string{current: last.name + " runs an older release", last: "the agent runs an older release"} {
					if out, code := n.haInput("services: []"+groupsTable, "apply", "-f", "-"); code != 1 || !strings.Contains(out, words) {
						t.Errorf("%s leads; apply on %s: exit %d, want 1 and %q:\n%s", leader.name, n.name, code, words, out)
					}
					if table := n.mustHA("get"); strings.Contains(table, "groups") {
						t.Fatalf("%s has the groups:\n%s", n.name, table)
					}
				}
			}
			last.kill(syscall.SIGTERM)
			last.program = ""
			last.start()
			g.awaitOwners("default")
			last.mustApply("services: []"+groupsTable, "apply", "-f", "-")
			g.watchGroups(groupProbeInterval)
			g.awaitCalmGroups()
			last.mustHA("transfer", last.name, "--group", "a")
			if owner := g.awaitCalmGroups()["a"]; owner != last {
				t.Errorf("%s owns group a after a transfer to %s", owner.name, last.name)
			}
			last.kill(syscall.SIGKILL)
			for group, p := range g.watched {
				p.awaitOwner(g, last.name)
				p.check("group " + group)
			}
		})
	}
}
