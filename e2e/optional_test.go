package e2e_test

import (
	"fmt"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestOptionalCheck checks that the default group of a pair follows an optional check against prefer and failback, and
// that failing the check is no fault.
func TestOptionalCheck(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	c := newLab(t, barePair, owning(vipsOnly), slowly, withKey("cluster.failback", "1s"))
	d1, d2 := c.nodes[0], c.nodes[1]
	c.startAll()
	c.awaitLeader()
	d1.awaitAnswer(0, "", "apply", "-f", c.tableFile())
	d1.awaitAnswer(0, "", "prefer", "d1", "100")
	d2.awaitAnswer(0, "\nd1 has been serving", "status")
	p := c.newProbe("10.9.0.100")

	for _, n := range c.nodes { // also on the owner, which fails the new check
		n.config += fmt.Sprintf("track: [{file: %s.replica, optional: true}]\n", n.dir)
		n.configure()
		n.mustHA("reload")
	}
	d2.mark("replica", true)
	p.awaitSeen(d2)
	d2.awaitAnswer(0, "", "status", "--check")
	d2.awaitAnswer(0, "not met (optional)  d1", "status")
	d2.awaitAnswer(1, "an optional check does not pass", "transfer", "d1")
	moved := time.Now()
	c.await("three times the failback's time", func() error { return unless(p.stayed() > 3*time.Second, "%v", p.stayed()) })
	p.never(moved, d1)

	// During the turn, d1 must serve.
	if out, err := exec.Command(d2.binary(), "turn", "--wait", "1m", "--config", d2.dir+".yaml", "--", "true").CombinedOutput(); err != nil {
		t.Fatalf("turn: %v: %s", err, out)
	}
	d1.awaitAnswer(0, "\nd2 has been serving", "status")
	d2.kill(syscall.SIGKILL)
	p.awaitSeen(d1)
}

// TestOptionalCheckBesideARelease checks that the previous release ranks by an optional check, and takes it for no fault.
func TestOptionalCheckBesideARelease(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	old := released(t, newest)
	alongside(t)
	c := newLab(t, withDirectors(2), withVIPs, urgent, withoutServices, slowly)
	d1, d2, w1 := c.nodes[0], c.nodes[1], c.nodes[2]
	w1.program = old
	for _, n := range []*node{d1, d2} {
		n.config += fmt.Sprintf("track: [{file: %s.replica, optional: true}]\n", n.dir)
	}
	d2.mark("replica", true)
	c.startAll()
	c.awaitLeader()
	d1.awaitAnswer(0, "", "vip", "add", "10.9.0.100")
	d1.awaitAnswer(0, "", "vip", "add", "10.9.0.111", "--group", "reader", "--one-owner", "--prefer", "d1,d2", "--failback", "1s")
	probes := []*probe{c.newProbe("10.9.0.100"), c.newProbeEvery(probeInterval, 2, "10.9.0.111", "eth0")}
	awaitOwner := func(n *node) {
		for _, p := range probes {
			p.awaitSeen(n)
		}
	}
	awaitOwner(d2)
	d2.mark("replica", false)
	d1.awaitAnswer(0, "not met (optional)  d2", "status")
	w1.awaitAnswer(0, "", "status", "--check")

	d1.kill(syscall.SIGTERM)
	d1.program, d1.config = old, ""
	d1.start()
	awaitOwner(d1) // it lacks the entry
	d2.awaitAnswer(1, "d1: does not track file", "status", "--check")
	d1.kill(syscall.SIGKILL)
	awaitOwner(d2)
}
