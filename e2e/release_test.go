package e2e_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestReleaseFreesAGroup kills an owner that does not lead. Its lease is far longer than a busy machine needs for a move.
func TestReleaseFreesAGroup(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	for _, f := range []formation{aPair, threeNodes} {
		t.Run(string(f), func(t *testing.T) { releaseFreesAGroup(t, f) })
	}
}

func releaseFreesAGroup(t *testing.T, f formation) {
	alongside(t)
	g := newLab(t, f, echoedVIPs, withKey("cluster.timing.stretch", "10s"))
	g.startAll()
	g.mustTake("services: []" + groupsTable)
	g.watchGroups(groupProbeInterval)
	var owner *node
	g.await("a stretched lease of the group", func() error {
		g.stall(allNodes, 2700*time.Millisecond)
		owner = g.arrange("a", "b", false)["a"]
		own, err := owner.sees(owner)
		stretch := own.For("a").Stretch
		return errors.Join(err, unless(stretch != nil && stretch.Lease > 9e6, "%s reports %+v", owner.name, stretch))
	})
	began := time.Now()
	g.strike(kill9, owner)
	p := g.watched["a"]
	end := began.Add(8 * time.Second)
	moved := func() bool {
		return slices.ContainsFunc(p.between(began, end), func(a acceptance) bool { return a.Director != owner.name })
	}
	// The command gives up after half a second, which a busy machine may use up. Package cluster shows that one message is enough.
	for again := true; again; again = !moved() && time.Now().Before(end) {
		g.runIn(owner.ns, owner.binary(), "release", "--config", owner.dir+".yaml")
		time.Sleep(500 * time.Millisecond)
	}
	next := p.awaitOwner(g, owner.name)
	p.check("group a")
	if !moved() {
		g.logs()
		t.Fatalf("%s has waited for the end of the lease", next)
	}
}
