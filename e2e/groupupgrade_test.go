package e2e_test

import (
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestGroupUpgrade: groups with one owner move between a member of the previous release and the others, whoever leads,
// and fail over once that member is upgraded.
func TestGroupUpgrade(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	old := released(t, newest)
	for _, f := range []formation{threeNodes, aPair} {
		t.Run(string(f), func(t *testing.T) {
			alongside(t)
			g := newLab(t, f, echoedVIPs)
			current, last := g.nodes[0], g.nodes[len(g.nodes)-1]
			last.program = old
			g.startAll()
			g.mustTake(tableOfVIPs(groupVIPs["default"]))
			g.awaitOwners("default")
			last.mustApply("services: []"+groupsTable, "apply", "-f", "-")
			g.watchGroups(groupProbeInterval)
			transfer := func(group string, to *node) {
				t.Helper()
				if g.awaitCalmGroups()[group] != to {
					to.mustHA("transfer", to.name, "--group", group)
				}
				if owner := g.awaitCalmGroups()[group]; owner != to {
					t.Errorf("%s owns group %s after a transfer to %s", owner.name, group, to.name)
				}
			}

			for _, leader := range []*node{last, current} {
				transfer("default", leader)
				transfer("a", last)
				transfer("a", current)
			}

			last.kill(syscall.SIGTERM)
			last.program = ""
			last.start()
			transfer("a", last)

			last.kill(syscall.SIGKILL)
			for group, p := range g.watched {
				p.awaitOwner(g, last.name)
				p.check("group " + group)
			}
		})
	}
}
