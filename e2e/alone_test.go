package e2e_test

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestAloneServesThroughAStall checks that a single director keeps its VIP while its agent is
// stalled for a short time, because no other director could take it.
func TestAloneServesThroughAStall(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, named("d1"))
	only := l.nodes[0]
	only.expect, only.config = 1, "vip: {interface: eth0}\n"
	l.startAll()
	l.awaitLeader().mustApply(l.vipTable(), "apply", "-f", "-")
	p := l.newProbe("10.9.0.100")
	p.awaitOwner(l, "nobody")
	goOn := stopped(l, only)
	defer goOn()
	began := time.Now()
	l.await("packets that are accepted three leases later", func() error {
		return unless(!p.last(only.name).Before(began.Add(time.Second)), "none yet")
	})
}
