package e2e_test

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// awaitExitAsCopy waits until the agent has ended because its data directory is a copy.
func (n *node) awaitExitAsCopy() {
	n.lab.t.Helper()
	var exit *exec.ExitError
	err := n.awaitExit()
	log, _ := os.ReadFile(n.dir + ".log")
	if !errors.As(err, &exit) || exit.ExitCode() != 5 || !strings.Contains(string(log), "this one is a copy") {
		n.lab.logs()
		n.lab.t.Fatalf("%s has ended with %v", n.name, err)
	}
}

// TestPairWithAClone gives a clone of the survivor the name and address of the dead peer.
func TestPairWithAClone(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p, a, b := startPair(t)
	p.loseForGood(b, a)
	a.kill(syscall.SIGTERM)
	b.wipe()
	p.run("cp", "-a", a.dir, b.dir)
	p.firewall() // only frames pass

	b.start()
	p.awaitServing(b)
	a.start()
	b.awaitExitAsCopy()
	p.awaitServing(a)
	p.awaitClients(p.near, p.far)

	from := time.Now()
	b.start()
	b.awaitExitAsCopy()
	p.checkNoGap(a, from)
	p.checkOneOwner(time.Time{}, time.Now())
}

// addThird adds a host for a replacement, which the old halves' configurations do not name.
func (l *lab) addThird() *node {
	l.t.Helper()
	n := l.addNode("d3", "10.9.0.13")
	n.makeHalf()
	l.serve(n.ns)
	l.net().Address(n.ns, "eth0", "2001:db8::13/64")
	l.defaultRoutes(n.ns, "10.9.0.1", "2001:db8::1")
	return n
}

// TestPairWithAReplacedHalf boots the old half while the survivor is down.
func TestPairWithAReplacedHalf(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p := newLab(t, aPair, echoedVIPs)
	p.start()
	c, halves := p.addThird(), p.nodes
	p.nodes = append(p.nodes, c) // for the probe
	p.probe = p.newProbe(pairVIP)
	p.nodes = halves
	a, b := p.awaitCalm()
	p.nodes = append(p.nodes, c)
	p.loseForGood(b, a)
	a.replies("recover --yes --dead "+b.name, 0, "Done")
	c.start()
	p.await("rules of a pair on "+c.name, c.paired)
	p.awaitEligible(c, "")
	a.kill(syscall.SIGTERM)
	p.awaitServing(c)

	from := time.Now()
	b.start()
	b.awaitEvent(b.name, "superseded", a.name+" has recovered")
	p.checkNoGap(c, from)
	p.checkOneOwner(time.Time{}, time.Now())
}
