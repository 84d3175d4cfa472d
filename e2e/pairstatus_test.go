package e2e_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// awaitNoFault waits until status on n lists nothing, not even a note, but those about the lab's set-up.
func (n *node) awaitNoFault() {
	n.lab.t.Helper()
	n.lab.await("status without faults on "+n.name, func() error {
		s, err := n.status()
		if err == nil && slices.ContainsFunc(s.Faults, func(f api.Fault) bool { return f.Code != "vip-unwatched" }) {
			err = fmt.Errorf("%+v", s.Faults)
		}
		return err
	})
}

// awaitCheck waits until status on n lists only notes.
func (n *node) awaitCheck() {
	n.lab.t.Helper()
	n.lab.await("status that needs no attention on "+n.name, func() error {
		out, code := n.ha("status", "--check")
		return unless(code == 0, "%s", out)
	})
}

// says fails the test unless the command has this exit status, and prints these words.
func (n *node) says(code int, words string, args ...string) {
	n.lab.t.Helper()
	if out, got := n.ha(args...); got != code || !strings.Contains(out, words) {
		n.lab.t.Errorf("%s: %v: exit status %d, want %d and %q:\n%s", n.name, args, got, code, words, out)
	}
}

// TestPairStatusOfALoneDirector kills the owner. The survivor answers all questions, and runs one hook for the
// takeover and none for the peer's return.
func TestPairStatusOfALoneDirector(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p := newLab(t, aPair, echoedVIPs, slowly, withHooks)
	a, b := p.startWatched()
	a.checker()
	b.checker()
	b.awaitHooked("standby")
	b.awaitNoFault()

	a.kill(syscall.SIGKILL)
	alone := fmt.Sprintf("%s serves alone: %s does not answer on any path", b.name, a.name)
	b.awaitStatus("\n" + alone)
	b.awaitEvent(b.name, "active", "stopped answering")
	b.awaitEvent(b.name, "alone", alone)
	b.awaitHooked("standby active")
	b.says(1, "ipvs-ha recover --dead "+a.name, "status", "--check")
	b.says(0, alone, "top")
	b.says(0, "servers as "+b.name+" sees them", "health")
	b.says(0, b.name+" has "+pairVIP, "why", "10.9.0.60")
	b.says(0, a.name, "members")
	b.says(1, "needs both directors, but "+alone, "transfer")
	b.says(1, "needs both directors, but "+alone, "drain", b.name)

	a.start()
	b.awaitEvent(b.name, "alone-ended", "has a majority again")
	a.awaitNoFault()
	if got := b.hooked(); got != "standby active" {
		t.Errorf("the survivor ran hooks for %s", got)
	}
	for _, e := range strings.Split(a.mustHA("events", "--node", a.name), " started ")[2:] {
		if strings.Contains(e, " active ") {
			t.Errorf("the peer was active after its return:\n%s", e)
		}
	}
}

// TestPairStatusBehindAFirewall breaks one path, and then the cluster port. Both halves tell the same.
func TestPairStatusBehindAFirewall(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p, a, b := startPair(t)
	mend := p.drop(p.oneWay(a, b, byLink)...)
	b.awaitStatus(b.name + ": heartbeat path link eth0: the peer's ")
	mend()
	b.awaitNoFault()

	p.firewall()
	alone := fmt.Sprintf("%s serves alone: %s is heard, but the two cannot connect on the cluster port", a.name, b.name)
	a.awaitStatus("\n" + alone)
	b.awaitStatus("\n" + alone)
	b.awaitStatus("heartbeat path cluster port: ")
	b.awaitStatus("pass in neither direction")
	b.says(1, "so ask there", "health")
}

// TestPairStatusWithOneKey starts with the key on one director, and without a gateway.
func TestPairStatusWithOneKey(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p := newLab(t, aPair, echoedVIPs)
	d1, d2 := p.nodes[0], p.nodes[1]
	for _, n := range p.nodes {
		p.runIn(n.ns, "ip", "-4", "route", "del", "default")
		p.runIn(n.ns, "ip", "-6", "route", "del", "default")
	}
	d2.leavePair(", allow_two_voters: true")
	p.startAll()
	p.awaitLeader().mustApply(tableOfVIPs(pairVIP), "apply", "-f", "-")
	d2.awaitStatus("attention: cluster.pair has no effect, because d2 does not set it")

	d2.kill(syscall.SIGTERM)
	d2.makeHalf()
	d2.cluster = ""
	d2.start()
	p.awaitWhole()
	d1.awaitStatus("note: d1, d2: no VIP interface has a default gateway")
	d1.awaitCheck()
}

// TestPairStatusOfADeadVIPLink has a separate cluster network, so that the lease outlives the link of the VIPs.
func TestPairStatusOfADeadVIPLink(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p := newLab(t, aPair, echoedVIPs, slowly)
	p.net().AddSegment(p.bridge + "c")
	for i, n := range p.nodes {
		n.address, n.join = fmt.Sprintf("10.7.0.%d", 11+i), "10.7.0.11, 10.7.0.12"
		p.link(p.bridge+"c", n.ns, "eth1", n.address+"/24")
	}
	p.start()
	a := p.owner()
	b := p.others(a)[0]

	mend := p.drop("iifname "+a.ns, "oifname "+a.ns)
	b.awaitEvent(b.name, "active", "neither "+b.name+" nor a gateway is heard on eth0")
	mend()
	p.awaitWhole()
	b.awaitCheck() // although the gateway does not route to the cluster network
	p.awaitContact()

	since := b.mustHA("events")
	mend = p.drop("iifname "+a.ns, "iifname "+b.ns)
	for _, n := range p.nodes {
		p.awaitEligible(n, "nor a gateway is heard on eth0")
	}
	time.Sleep(2 * time.Second) // time for a move
	mend()
	p.awaitWhole()
	time.Sleep(4 * time.Second) // the same, after the damping
	if now := b.mustHA("events"); strings.Count(now, " standby ") != strings.Count(since, " standby ") {
		t.Errorf("a fault of both directors has moved the VIPs:\n%s", now)
	}
}

// TestPairStatusAllowsTurns upgrades both halves at once.
func TestPairStatusAllowsTurns(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p := newLab(t, aPair, echoedVIPs, slowly)
	p.startWatched()
	began := time.Now()
	type turn struct {
		node *node
		done io.Closer
	}
	turns, ended := make(chan turn, len(p.nodes)), make(chan error, len(p.nodes))
	for _, n := range p.nodes {
		cmd := exec.CommandContext(t.Context(), os.Getenv("IPVS_HA_BIN"), "turn", "--wait", "2m", "--config", n.dir+".yaml", "--", "sh", "-c", "echo; cat")
		in, err := cmd.StdinPipe()
		out, err2 := cmd.StdoutPipe()
		must(t, errors.Join(err, err2, cmd.Start()))
		go func() {
			if _, err := out.Read(make([]byte, 1)); err == nil {
				turns <- turn{n, in}
			}
			ended <- cmd.Wait()
		}()
	}
	for range p.nodes {
		p.await("a turn", func() error {
			return unless(len(turns) > 0, "nobody has one")
		})
		now := <-turns
		other := p.others(now.node)[0]
		now.node.kill(syscall.SIGTERM)
		other.awaitStatus("note: " + other.name + " serves alone")
		time.Sleep(2 * time.Second) // time for the other to ask again
		if out := other.mustHA("events"); strings.Contains(out, "lease not renewed") {
			t.Errorf("the VIPs had no owner:\n%s", out)
		}
		if len(turns) > 0 {
			t.Fatal("both directors have the turn")
		}
		now.node.start()
		now.done.Close()
	}
	for range p.nodes {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
	p.nodes[0].awaitNoFault()
	p.checkOneOwner(began, time.Now())
}
