package e2e_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

var changesAlone = withKey("cluster.changes_alone", "after-stop")

func (n *node) reloadChangesAlone(value string) {
	n.lab.t.Helper()
	n.keys["cluster.changes_alone"] = value
	n.configure()
	n.replies("reload", 0, "cluster.changes_alone")
}

func TestPairChangesAlone(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	p, a, b := startPair(t)
	a.reloadChangesAlone("after-stop")
	b.awaitWords("status", "cluster.changes_alone has no effect, because "+b.name)
	b.reloadChangesAlone("after-stop")
	a.mustHA("vip", "add", "10.9.0.120", "--group", "web", "--one-owner", "--prefer", a.name)
	p.awaitOwners("web")

	for _, added := range []string{"10.9.0.121", "10.9.0.122"} {
		a.kill(syscall.SIGTERM)
		p.awaitServing(b)
		since := time.Now()
		b.mustHA("vip", "add", added)
		p.awaitEcho(p.near, added)
		p.awaitEcho(p.near, "10.9.0.120")
		b.awaitWords("status", "changes are accepted, and are on one disk only until "+a.name+" returns")
		b.replies("vip add 10.9.0.130 --group web", 1, "every director must confirm")
		b.replies("vip add 10.9.0.130 --group web", 1, "or run ipvs-ha recover --dead ")
		a.start()
		a.awaitAnswer(0, "", "status", "--check")
		a.awaitAnswer(0, added, "get", "--stale") // the check allows it time to catch up
		p.checkNoGap(b, since)
		a, b = p.awaitCalm()
	}

	b.kill(syscall.SIGTERM)
	a.reloadChangesAlone("never")
	a.awaitWords("status", "changes are refused")
	a.awaitAnswer(1, "a change needs both directors", "vip", "add", "10.9.0.131")
	p.checkOneOwner(time.Time{}, time.Now())
}

// The stopped director boots while the survivor is dead, which then returns behind a firewall.
func TestPairBootsWithAnOldTable(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	const added = "10.9.0.121"
	p := newLab(t, aPair, echoedVIPs, changesAlone)
	a, b := p.startWatched()
	b.kill(syscall.SIGTERM)
	a.mustHA("vip", "add", added)
	a.kill(syscall.SIGKILL)
	b.start()
	p.awaitServing(b)
	b.awaitWords("status", "the table on "+b.name+" may be old")
	b.replies("get", 0, "this may be old")
	b.replies("vip add 10.9.0.122", 1, "may be old, so nothing was changed")
	b.replies("recover --dead "+a.name, 0, "are lost by a recovery")
	b.replies("recover --yes --dead "+a.name, 1, "add --force")

	mend := p.firewall()
	a.start()
	p.awaitServing(a)
	p.awaitEcho(p.near, added)
	a.awaitAnswer(1, "a change needs both directors", "vip", "add", "10.9.0.122") // b runs, and could not follow
	mend()
	b.awaitAnswer(0, "", "status", "--check")
	b.replies("get --stale", 0, added)
	p.checkOneOwner(time.Time{}, time.Now())

	a, b = p.awaitCalm()
	b.kill(syscall.SIGTERM)
	a.kill(syscall.SIGKILL)
	b.start()
	p.awaitServing(b)
	b.replies("recover --yes --force --dead "+a.name, 0, "are lost by a recovery")
	b.mustHA("vip", "add", "10.9.0.122")
}
