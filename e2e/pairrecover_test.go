package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// replies fails the test unless the command has this exit status, and prints these words.
func (n *node) replies(command string, status int, words string) {
	n.lab.t.Helper()
	if out, code := n.ha(strings.Fields(command)...); code != status || !strings.Contains(out, words) {
		n.lab.logs()
		n.lab.t.Fatalf("ipvs-ha %s on %s: exit %d, want %d and %q\n%s", command, n.name, code, status, words, out)
	}
}

// awaitWords waits until the command prints these words.
func (n *node) awaitWords(command, words string) {
	n.lab.t.Helper()
	n.lab.await(fmt.Sprintf("%q from %s on %s", words, command, n.name), func() error {
		out, _ := n.ha(strings.Fields(command)...)
		return unless(strings.Contains(strings.Join(strings.Fields(out), " "), words), "%s", out)
	})
}

// loseForGood kills a director, and waits until the other one serves without a leader.
func (l *lab) loseForGood(lost, survivor *node) {
	l.t.Helper()
	lost.kill(syscall.SIGKILL)
	l.awaitServing(survivor)
	survivor.awaitWords("recover --dead "+lost.name, "Nothing was changed")
}

// recoverStopped recovers a node whose agent does not run.
func (n *node) recoverStopped(dead *node) {
	n.lab.t.Helper()
	out, err := exec.Command(os.Getenv("IPVS_HA_BIN"), "recover", "--config", n.dir+".yaml", "--dead", dead.name, "--yes").CombinedOutput()
	if err != nil {
		n.lab.t.Fatalf("recover %s: %v\n%s", n.name, err, out)
	}
}

// addVIP changes the table through n.
func (l *lab) addVIP(n *node, vip string) {
	l.t.Helper()
	l.vips = append(l.vips, vip)
	n.mustApply(tableOfVIPs(l.vips...), "apply", "-f", "-")
}

// awaitPeerOf waits until the two are a pair again: both have recorded the other's present id.
func (l *lab) awaitPeerOf(survivor *node) {
	l.t.Helper()
	l.awaitVoters(survivor, "d1", "d2")
	l.awaitWhole()
	survivor.awaitWords("recover --dead "+l.others(survivor)[0].name, "answers, so the pair needs no recovery")
}

func TestPairRecoversWhileServing(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p, a, b := startPair(t)
	b.replies("recover --yes --dead "+a.name, 1, "needs no recovery")
	p.loseForGood(a, b)
	from := time.Now()
	b.replies("recover --yes --dead d3", 1, "the peer of "+b.name+" is "+a.name)
	b.replies("recover --yes --dead "+a.name, 0, "Done")
	p.addVIP(b, "10.9.0.101")
	b.awaitEvent(b.name, "recovered", a.name)

	a.start()
	p.awaitPeerOf(b)
	b.awaitEvent(a.name, "superseded", b.name+" has recovered")
	p.checkNoGap(b, from)
	if out, _ := b.ha("status"); strings.Contains(out, "another cluster") {
		t.Errorf("after the return:\n%s", out)
	}
	if kept, _ := filepath.Glob(filepath.Join(a.dir, "superseded", "*", "raft.db")); len(kept) != 1 {
		t.Errorf("logs set aside: %v", kept)
	}

	// Now the other way round, with a new machine.
	p.loseForGood(b, a)
	p.awaitClients(p.near, p.far)
	from = time.Now()
	b.wipe()
	b.start()
	b.awaitWords("status", "if this node replaces that peer, run on "+a.name)
	a.replies("recover --yes --dead "+b.name, 0, "Done")
	p.awaitPeerOf(a)
	p.checkNoGap(a, from)
	p.checkOneOwner(time.Time{}, time.Now())
}

// The killed agent's addresses are still on the host, and the next one has no record of them.
func TestPairOwnerReturnsEmptyAtOnce(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p, a, b := startPair(t)
	a.kill(syscall.SIGKILL)
	a.wipe()
	a.start()
	p.awaitServing(b)
	from := time.Now()
	a.awaitWords("status", "if this node replaces that peer, run on "+b.name)
	b.replies("recover --yes --dead "+a.name, 0, "Done")
	p.awaitPeerOf(b)
	p.checkNoGap(b, from)
	p.checkOneOwner(time.Time{}, time.Now())
}

// The peer is frozen, so it wakes up with its connections, as the leader.
func TestPairRecoversFromAFrozenPeer(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p, a, b := startPair(t)
	must(t, a.cmd.Process.Signal(syscall.SIGSTOP))
	p.awaitServing(b)
	from := time.Now()
	b.replies("recover --yes --dead "+a.name, 0, "Done")
	p.addVIP(b, "10.9.0.101")
	must(t, a.cmd.Process.Signal(syscall.SIGCONT))
	p.awaitPeerOf(b)
	p.checkNoGap(b, from)
	p.checkOneOwner(time.Time{}, time.Now())
}

func TestPairRecoversWhileStopped(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p, a, b := startPair(t)
	p.loseForGood(a, b)
	b.kill(syscall.SIGTERM)
	b.recoverStopped(a)
	b.start()
	p.awaitServing(b)
	from := time.Now()
	a.start()
	p.awaitPeerOf(b)
	p.checkNoGap(b, from)
	p.checkOneOwner(time.Time{}, time.Now())
}

func TestPairRecoveredOnBothSides(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p, a, b := startPair(t)
	mend := p.drop(p.bothWays(bySwitch, byGateway)...)
	for _, n := range p.nodes {
		other := p.others(n)[0].name
		n.awaitWords("recover --dead "+other, "Nothing was changed")
		n.replies("recover --yes --dead "+other, 0, "Done")
	}
	b.mustApply(tableOfVIPs(pairVIP, pairVIP6, "10.9.0.101"), "apply", "-f", "-")
	mend()
	for _, n := range p.nodes {
		n.awaitWords("status", "choose one: compare ipvs-ha get on both")
	}
	var owner *node
	p.await("one owner", func() error {
		if owner = p.node(p.probe.owner()); owner == nil || time.Since(p.probe.last(p.others(owner)[0].name)) < time.Second {
			return fmt.Errorf("%q is not the only one", p.probe.owner())
		}
		return nil
	})
	from := time.Now()
	p.awaitClients(p.near, p.far)
	b.replies("get", 0, "10.9.0.101")
	for _, n := range p.nodes {
		if _, err := os.Stat(filepath.Join(n.dir, "superseded")); err == nil {
			t.Errorf("%s has set its data aside", n.name)
		}
	}
	a.kill(syscall.SIGTERM)
	a.wipe()
	a.start()
	p.awaitPeerOf(b)
	p.awaitServing(b)
	a.replies("get", 0, "10.9.0.101")
	p.checkOneOwner(from, time.Now())
}

// restartWith restarts a director with or without the key, and waits until the cluster is whole.
func (l *lab) restartWith(n *node, key bool, voters ...string) {
	l.t.Helper()
	n.kill(syscall.SIGTERM)
	if n.makeHalf(); !key {
		n.expect = 3
		n.leavePair("")
	}
	n.start()
	l.awaitVoters(n, voters...)
	l.await("a leader that serves", func() error { // a director that is still alone cannot hand over
		s, err := n.status()
		if err == nil && (s.Serving == nil || s.Serving.Node != s.Leader) {
			err = fmt.Errorf("%q leads; %+v", s.Leader, s.Serving)
		}
		return err
	})
	l.awaitEligible(n, "")
	l.awaitEligible(l.others(n)[0], "")
}

func TestPairGrowsAndShrinks(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p, a, b := startPair(t)
	from := time.Now()
	third := p.addNode("w3", "10.9.0.13")
	third.start()
	a.awaitWords("status", "are a pair, which has no third node; remove cluster.pair on both")
	third.kill(syscall.SIGTERM)
	a.mustHA("transfer", b.name) // forgets the waiting node

	p.restartWith(a, false, "d1", "d2")
	a.awaitWords("status", "only "+b.name+" still sets cluster.pair")
	p.restartWith(b, false, "d1", "d2")
	third.start()
	p.awaitVoters(a, "d1", "d2", "w3")

	p.restartWith(a, true, "d1", "d2", "w3")
	p.restartWith(b, true, "d1", "d2", "w3")
	b.awaitWords("status", "cluster.pair has no effect with 3 nodes")
	b.mustHA("members", "remove", "w3")
	a, b = p.awaitCalm()
	p.checkOneOwner(time.Time{}, time.Now())
	// A planned move may lose a few requests. After any other, they are lost for longer than a lease.
	accepts, sent := netlab.BySent(p.probe.between(from, time.Now())), p.probe.SentTo(a.name, from, time.Now())
	for i := 1; i < len(accepts); i++ {
		first, _ := slices.BinarySearchFunc(sent, accepts[i-1].Sent, time.Time.Compare)
		next, _ := slices.BinarySearchFunc(sent, accepts[i].Sent, time.Time.Compare)
		if lost := time.Duration(next-first) * p.probe.Every; lost >= 300*time.Millisecond {
			p.logs()
			t.Errorf("no owner for %v before %s", lost, accepts[i].Sent.Format(time.StampMilli))
		}
	}
	p.loseForGood(a, b)
}

func TestPairKeyOnOneNode(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p := newLab(t, aPair, echoedVIPs)
	with, without := p.nodes[0], p.nodes[1]
	without.leavePair(", allow_two_voters: true")
	p.startAll()
	p.awaitVoters(with, "d1", "d2")
	with.awaitWords("status", "cluster.pair has no effect, because d2 does not set it")
	with.mustApply(tableOfVIPs(pairVIP), "apply", "-f", "-")
	probe := p.newProbe(pairVIP)
	probe.awaitOwner(p, "")
	without.kill(syscall.SIGKILL)
	with.awaitWords("status", "no director may serve")
	with.replies("recover --yes --dead d2", 1, "does not belong to a pair")
	from := time.Now()
	time.Sleep(3 * time.Second) // half of a pair would have begun to serve
	if with.paired() == nil || probe.last(with.name).After(from) {
		t.Errorf("d1 has recorded a peer, or serves alone: %v, %v", with.paired(), probe.last(with.name))
	}
}
