package e2e_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const vipTable = `
services:
  - service: tcp://10.9.0.100:80
    scheduler: rr
    destinations:
      - {address: "10.9.0.21:80", forward: droute}
`

// vipTable returns a table with the VIP 10.9.0.100, and with a service on it if the lab has ip_vs.
func (l *lab) vipTable() string {
	if l.vipOnly {
		return vipsOnly
	}
	return vipTable
}

// startVIP starts three directors whose leader owns 10.9.0.100, and a probe of this address.
func startVIP(t testing.TB, options ...option) (*lab, *probe) {
	t.Helper()
	l := newLab(t, threeNodes, withVIPs, separateDisks, allOf(options))
	l.startAll()
	l.awaitLeader().mustApply(l.vipTable(), "apply", "-f", "-")
	l.probe = l.newProbe("10.9.0.100")
	l.settle()
	return l, l.probe
}

// check fails the test if two directors have accepted packets at the same time. It logs the gaps.
func (p *probe) check(what string) {
	p.t.Helper()
	gaps, overlap := p.moves()
	p.t.Logf("%s: nobody accepted for %v; %d packets accepted by two", what, gaps, overlap)
	if overlap > 0 {
		p.t.Errorf("%s: %d packets were taken while another director took them too", what, overlap)
	}
}

func TestVIPFollowsTheLeader(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	l, p := startVIP(t)
	former := p.awaitOwner(l, "nobody")
	for _, n := range l.nodes {
		has := strings.Contains(l.runIn(n.ns, "ip", "addr", "show", "eth0"), "10.9.0.100/32")
		if owner := former == n.name; has != owner {
			t.Errorf("%s has the address: %t, it is the owner: %t", n.name, has, owner)
		}
	}
	l.node(former).mustHA("transfer")
	next := p.awaitOwner(l, former)
	p.check("transfer")

	l.node(next).kill(syscall.SIGTERM)
	third := p.awaitOwner(l, next)
	p.check("SIGTERM")
	l.await("no address on the one that has stopped", func() error {
		out := l.run("ip", "-n", l.node(next).ns, "addr", "show", "eth0")
		return unless(!strings.Contains(out, "10.9.0.100"), "%s", out)
	})
	l.node(next).start()
	l.awaitVoters(l.node(third), "d1", "d2", "d3")
	if owner := p.awaitOwner(l, "nobody"); owner != third {
		t.Errorf("the owner is %q after %s came back, was %s", owner, next, third)
	}
	p.check("return")
}

// TestReleaseWithoutAnAgent checks that the release command removes the VIPs and the master daemon
// that are left after kill -9.
func TestReleaseWithoutAnAgent(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	l, p := startVIP(t)
	n := l.node(p.awaitOwner(l, "nobody"))
	n.awaitDaemons("master") // wait until the new owner has stopped its backup daemon, which release does not touch
	n.kill(syscall.SIGKILL)
	// A standby has the guard of its backup daemon too.
	l.run("ip", "netns", "exec", n.ns, "nft", "add", "table", "inet", "ipvs-ha-sync")
	for range 2 { // release succeeds if there is nothing to release
		l.run("ip", "netns", "exec", n.ns, os.Getenv("IPVS_HA_BIN"), "release", "--config", n.dir+".yaml")
	}
	if out := l.runIn(n.ns, "ip", "addr", "show", "eth0"); strings.Contains(out, "10.9.0.100") {
		t.Errorf("the address is still there:\n%s", out)
	}
	if out := l.runIn(n.ns, "sh", "-c", "nft list tables; tc filter show dev eth0 ingress; tc filter show dev eth0 egress"); strings.Contains(out, "ipvs-ha") {
		t.Errorf("the fence is still there:\n%s", out)
	}
	n.awaitDaemons()
	if got := n.ipvsadm("-Sn"); !strings.Contains(got, "-A -t 10.9.0.100:80") {
		t.Errorf("the table is gone:\n%s", got)
	}
	// A director in reserve for a group needs this table, so only --all removes it.
	l.runIn(n.ns, "nft", "add", "table", "inet", "ipvs-ha-strays")
	for _, all := range []bool{false, true} {
		l.runIn(n.ns, os.Getenv("IPVS_HA_BIN"), "release", fmt.Sprintf("--all=%t", all), "--config", n.dir+".yaml")
		if out := l.runIn(n.ns, "nft", "list", "tables"); strings.Contains(out, "ipvs-ha-strays") == all {
			t.Errorf("release --all=%t leaves the tables %q", all, out)
		}
	}
	p.awaitOwner(l, n.name)
	p.check("kill -9 and release")
}
