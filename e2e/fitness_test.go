package e2e_test

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func (n *node) addVIPLink() {
	n.lab.link(n.lab.bridge, n.ns, "eth1")
	// Otherwise each interface answers for the addresses of the other, and the cluster uses eth1.
	n.lab.net().Sysctl(n.ns, "net.ipv4.conf.all.arp_ignore=1")
}

// startFit starts three directors with vipLink. obstacle is the only reason that may make them ineligible.
func startFit(t *testing.T, config, obstacle string) (*lab, *probe) {
	t.Helper()
	l := newLab(t, threeNodes, vipLink, slowly, withConfig(config)) // this test checks the owner, not the speed
	l.startAll()
	l.awaitLeader().mustApply(l.vipTable(), "apply", "-f", "-")
	p := l.newProbeEvery(probeInterval, 1, "10.9.0.100", "eth1")
	p.awaitOwner(l, "nobody")
	for _, n := range l.nodes {
		l.awaitEligible(n, obstacle)
	}
	p.stays(l, p.awaitOwner(l, "nobody"), 3*time.Second) // a director tells the others that it is eligible only after this time
	return l, p
}

// sees returns the status of one node as reported by another.
func (n *node) sees(of *node) (api.NodeStatus, error) {
	s, err := n.status()
	i := slices.IndexFunc(s.Nodes, func(o api.NodeStatus) bool { return o.Name == of.name })
	if err != nil || i < 0 {
		return api.NodeStatus{}, fmt.Errorf("%s says nothing of %s: %v", n.name, of.name, err)
	}
	return s.Nodes[i], nil
}

// awaitEligible waits until n reports that it is eligible, or that it is not because of obstacle.
func (l *lab) awaitEligible(n *node, obstacle string) {
	l.t.Helper()
	l.await(fmt.Sprintf("word of %s that it is eligible but for %q", n.name, obstacle), func() error {
		s, err := n.sees(n)
		if err == nil && (s.Eligible != (obstacle == "") || !strings.Contains(strings.Join(s.Obstacles, "; "), obstacle)) {
			err = fmt.Errorf("%+v", s)
		}
		return err
	})
}

// stays fails the test if the owner changes within a time that is longer than the delay before an
// improvement counts.
func (p *probe) stays(l *lab, owner string, d time.Duration) {
	p.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if now := p.owner(); now != owner && now != "" {
			l.logs()
			p.t.Fatalf("%s has the VIP, was to stay with %s", now, owner)
		}
	}
}

// never fails the test if one of the nodes has accepted a packet since the given time.
func (p *probe) never(since time.Time, nodes ...*node) {
	p.t.Helper()
	for _, a := range p.Accepted() {
		for _, n := range nodes {
			if a.Director == n.name && a.Sent.After(since) {
				p.t.Fatalf("%s has accepted packets", n.name)
			}
		}
	}
}

// TestLinkOfVIPsDown checks that the active director hands over when the link of its VIPs goes
// down, and does not take the role back. A standby whose link is down does not take over.
func TestLinkOfVIPsDown(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l, p := startFit(t, "", "")
	first := l.node(p.awaitOwner(l, "nobody"))
	l.run("ip", "-n", first.ns, "link", "set", "eth1", "down")
	second := l.node(p.awaitOwner(l, first.name))
	p.check("link down")
	l.awaitEligible(first, "the VIP interface is down: eth1")
	var third *node
	for _, n := range l.others(first) {
		if n != second {
			third = n
		}
	}
	if out, code := second.ha("transfer", first.name); code != 1 || !strings.Contains(out, "the VIP interface is down: eth1") {
		t.Errorf("transfer to it: exit %d, %s", code, out)
	}
	if out := second.mustHA("status"); !strings.Contains(out, "attention: "+first.name+": the VIP interface is down: eth1") {
		t.Errorf("status:\n%s", out)
	}
	second.mustHA("prefer", first.name, "100")
	second.kill(syscall.SIGKILL)
	if owner := p.awaitOwner(l, second.name); owner != third.name {
		t.Errorf("%s succeeds, want %s", owner, third.name)
	}
	l.run("ip", "-n", first.ns, "link", "set", "eth1", "up")
	l.awaitEligible(first, "")
	p.stays(l, third.name, 4*time.Second)
	p.check("link down, kill -9 of the next")
}

// TestDrainedDirectorsAreNotActive checks that a drained director is not active while another one
// can be.
func TestDrainedDirectorsAreNotActive(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l, p := startFit(t, "", "")
	first := l.node(p.awaitOwner(l, "nobody"))
	drained := l.others(first)[0]
	first.mustHA("drain", drained.name)
	first.mustHA("prefer", drained.name, "100")
	since := time.Now()
	first.kill(syscall.SIGKILL)
	second := l.node(p.awaitOwner(l, first.name))
	first.start()
	l.awaitVoters(second, "d1", "d2", "d3")
	l.awaitEligible(first, "")
	p.never(since, drained)
	if owner := p.owner(); owner != second.name {
		t.Errorf("%s took over from %s when it came back", owner, second.name)
	}
	p.check("kill -9 with a drained standby")

	began := time.Now()
	second.mustHA("drain", second.name)
	t.Logf("drain took %v", time.Since(began))
	if owner := p.awaitOwner(l, second.name); owner != first.name {
		t.Errorf("the VIP went to %s, want %s", owner, first.name)
	}
	p.check("drain")
	first.awaitEvent(second.name, "standby", "root drained it")
	first.awaitEvent(first.name, "drained", "root drained "+drained.name)
	if out, code := first.ha("drain", first.name, "--timeout", "3s"); code != 4 || !strings.Contains(out, drained.name+": drained by the operator") {
		t.Errorf("drain of the last: exit %d, %s", code, out)
	}
	p.stays(l, first.name, time.Second)
	first.mustHA("undrain", drained.name) // the other directors stay drained
	l.await("VIP on the one that may have it", func() error {
		owner := p.owner()
		return unless(owner == drained.name, "owner %q", owner)
	})
	p.check("drain of all")
	if out, code := first.ha("drain", "nobody"); code != 1 || !strings.Contains(out, "nobody") {
		t.Errorf("drain of an unknown node: exit %d, %s", code, out)
	}
}

// TestReturningAndColdDirectors checks that a director that has just started is passed over in a
// failover, and does not take the role back.
func TestReturningAndColdDirectors(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	t.Parallel()
	l, p := startFit(t, "", "")
	first := l.node(p.awaitOwner(l, "nobody"))
	returning := l.others(first)[0]
	first.mustHA("prefer", returning.name, "100")
	returning.kill(syscall.SIGTERM)
	returning.ipvsadm("--stop-daemon", "backup")
	// With nothing to learn, it would be cold for less than a second. So it lacks a connection, and its kernel gets no
	// message with a record. It then stays cold until it relies on the daemon alone, after 13 s at the earliest.
	first.fill(1)
	l.runIn(returning.ns, "nft", "table inet cold { chain in { type filter hook input priority 0; udp dport 8848 udp length >= 52 drop; }; }")
	returning.start()
	l.awaitEligible(returning, "connection table not yet synchronised")
	l.await("nothing else against it", func() error {
		s, err := first.sees(returning)
		if err == nil && (len(s.Obstacles) != 1 || !s.Voter) {
			err = fmt.Errorf("%+v", s)
		}
		return err
	})
	since := time.Now()
	first.kill(syscall.SIGKILL)
	second := p.awaitOwner(l, first.name)
	p.never(since, returning)
	p.check("kill -9 with a cold standby")
	l.runIn(returning.ns, "nft", "delete table inet cold")
	first.start()
	l.awaitEligible(returning, "")
	l.awaitEligible(first, "")
	p.stays(l, second, 4*time.Second)
	p.check("return")
}

// TestTrackedGateway checks that a director hands over if only it loses the gateway. If all lose
// the gateway, the role does not move, and neither does it when the gateway returns.
func TestTrackedGateway(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l, p := startFit(t, "track: [{gateway: 10.9.0.60}, {interface: eth0}]\n", "gateway 10.9.0.60 does not answer")
	since := time.Now()
	l.host(l.prefix+"g", "10.9.0.60")
	for _, n := range l.nodes {
		l.awaitEligible(n, "") // from then on, no director is fitter than the active one
	}
	// On a busy machine, the active director may lose its lease. The gateway is not the cause.
	events, err := l.nodes[0].events()
	must(t, err)
	for _, e := range events.Events {
		ofFault := e.Kind == "fault" || e.Kind == "fault-ended"
		if e.Time.After(since) && !ofFault && strings.Contains(e.Cause, "gateway") {
			l.logs()
			t.Fatalf("the role moved because of the gateway: %+v", e)
		}
	}
	first := l.node(p.awaitOwner(l, "nobody"))
	l.run("ip", "-n", first.ns, "route", "add", "blackhole", "10.9.0.60")
	p.awaitOwner(l, first.name)
	l.awaitEligible(first, "gateway 10.9.0.60 does not answer")
	p.check("gateway lost")
}
