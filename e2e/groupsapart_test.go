package e2e_test

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestGroupsOfDirectorsApart has two directors that reach the witness, but not each other. d1 leads, and d2 is the primary.
func TestGroupsOfDirectorsApart(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	c := newLab(t, withDirectors(2), withoutServices, slowly,
		owning("{groups: {web: {vips: [10.9.0.100]}, writer: {vips: [10.9.0.101]}}, vips: [{address: 10.9.0.103}], services: []}"))
	d1, d2, w1 := c.nodes[0], c.nodes[1], c.nodes[2]
	for _, n := range []*node{d1, d2} {
		n.config += fmt.Sprintf("track: [{file: %s.web, groups: [web]}, {file: %[1]s.primary, primary: true, groups: [writer]}]\n", n.dir)
		n.mark("web", true)
	}
	d2.mark("primary", true)
	c.startAll()
	c.awaitLeader()
	d1.awaitAnswer(0, "", "apply", "-f", c.tableFile())
	d1.awaitAnswer(0, "", "transfer", "d1")
	d1.awaitAnswer(0, "", "transfer", "d2", "--group", "web")
	web := c.newProbe("10.9.0.100")
	web.awaitOwner(c, "d1")

	mend := c.cut(apart(d1, true, true, d2)...)
	d2.mark("web", false)
	web.awaitOwner(c, "d2")
	web.check("a fault of the owner")
	for _, n := range []*node{d1, w1} {
		if out, code := n.ha("drain", "d2", "--timeout", "4s"); code != 4 {
			t.Errorf("on %s, the drain of the writer's owner exits with %d: %s", n.name, code, out)
		}
	}
	d1.awaitAnswer(0, "d2 may serve group writer", "status")

	d2.kill(syscall.SIGTERM)
	d2.start()
	w1.awaitAnswer(1, "group writer: on d2, the agent has not caught up with the leader", "status", "--check")
	mend()
	w1.awaitAnswer(0, "d2 serves group writer", "status")
}
