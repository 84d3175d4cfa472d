package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestUpgradeBarsNoOwner has an owner, d2, whose check lacks "primary: true", so it counts only while it equals that of d1.
// In each mixture of versions, turn refuses a restart that would make the two differ.
func TestUpgradeBarsNoOwner(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	old, current := released(t, newest), os.Getenv("IPVS_HA_BIN")
	alongside(t)
	l := newLab(t, barePair, withVIPs, urgent, withoutServices, withChecker, withSecret, slowly, withProgram(old))
	d1, d2 := l.nodes[0], l.nodes[1]
	track := func(n *node, host string, primary bool) {
		n.config = fmt.Sprintf("track: [{exec: [/bin/sh, -c, 'test -e $0', %s.primary, %s], interval: 1s, timeout: 1s, fall: 10, primary: %t}]\n", n.dir, host, primary)
		n.configure()
	}
	turn := func(n *node, refused bool) {
		t.Helper()
		out, err := exec.Command("ip", "netns", "exec", n.ns, current, "turn", "--wait", "2m", "--config", n.dir+".yaml", "--", "true").CombinedOutput()
		if (err != nil) != refused || refused && !strings.Contains(string(out), "cannot be interrupted: after a restart of "+n.name+", d2 could not serve") {
			t.Fatalf("turn of %s: %v, want refused to be %t:\n%s", n.name, err, refused, out)
		}
		t.Logf("turn of %s: %s", n.name, out)
	}
	restart := func(n *node, program string) {
		n.kill(syscall.SIGTERM)
		n.program = program
		n.start()
		n.awaitAnswer(0, "d2 has been serving", "status")
	}
	track(d1, "10.1.0.11", true)
	track(d2, "10.1.0.11", false)
	d2.mark("primary", true)
	d1.checker()
	d2.checker()
	l.startAll()
	l.awaitLeader()
	d1.awaitAnswer(0, "", "vip", "add", "10.9.0.100")
	turn(d1, false)
	turn(d2, false)

	restart(d2, current)
	track(d2, "10.1.0.12", false)
	turn(d2, true)
	track(d2, "10.1.0.12", true) // the remedy
	turn(d2, false)
	track(d2, "10.1.0.11", false)

	restart(d2, old)
	restart(d1, current)
	track(d1, "10.1.0.12", true)
	turn(d1, true)
	track(d1, "10.1.0.11", true) // the same check needs no key on d2
	turn(d1, false)
}

// TestUpgradeBarsAStalePrimary has a successor and a witness that keep no record of who served.
func TestUpgradeBarsAStalePrimary(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	old, current := released(t, newest), os.Getenv("IPVS_HA_BIN")
	alongside(t)
	l := newLab(t, named("d1", "d2", "w1"), owning(vipsOnly), withSecret, slowly, withProgram(old))
	d1, d2 := l.nodes[0], l.nodes[1]
	for _, n := range []*node{d1, d2} {
		n.config += fmt.Sprintf("track: [{file: %s.primary, primary: true}]\n", n.dir)
	}
	restart := func(n *node, serves string) {
		n.kill(syscall.SIGTERM)
		n.program = current
		n.start()
		d1.awaitAnswer(0, "\n"+serves+" has been serving", "status")
	}
	d1.mark("primary", true)
	l.startAll()
	l.awaitLeader()
	d1.awaitAnswer(0, "", "apply", "-f", l.tableFile())
	p := l.newProbe("10.9.0.100")
	restart(d1, "d1")

	d1.kill(syscall.SIGKILL)
	d2.mark("primary", true)
	p.awaitOwner(l, "d1")
	promoted := time.Now()
	d1.start()
	d1.awaitAnswer(0, "d2 has served as the primary since", "status")
	restart(d2, "d2")
	p.never(promoted, d1)
}
