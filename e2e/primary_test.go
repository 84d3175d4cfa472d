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

// mark creates or removes a file that the node tracks.
func (n *node) mark(name string, exists bool) {
	n.lab.t.Helper()
	var err error
	if exists {
		err = os.WriteFile(n.dir+"."+name, nil, 0o644)
	} else {
		err = os.Remove(n.dir + "." + name)
	}
	must(n.lab.t, err)
}

// awaitAnswer waits until a command exits with that status, and prints the words.
func (n *node) awaitAnswer(status int, words string, args ...string) {
	n.lab.t.Helper()
	n.lab.await(fmt.Sprintf("exit status %d and %q from %v", status, words, args), func() error {
		out, code := n.ha(args...)
		return unless(code == status && strings.Contains(out, words), "%s", out)
	})
}

// TestTrackedPrimary checks that only the primary has the VIP, and that replicas are no fault.
func TestTrackedPrimary(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	began := time.Now()
	c := newLab(t, threeNodes, owning(vipsOnly), slowly)
	for _, n := range c.nodes {
		n.config += fmt.Sprintf("track: [{file: %s.primary, primary: true}]\n", n.dir)
	}
	d1, d2, d3 := c.nodes[0], c.nodes[1], c.nodes[2]
	c.startAll()
	c.awaitLeader()
	d3.awaitAnswer(0, "", "apply", "-f", c.tableFile()) // without a primary
	d3.awaitAnswer(0, "", "prefer", "d3", "100")
	p := c.newProbe("10.9.0.100")
	d3.awaitAnswer(1, "NOBODY SERVES: no director is the primary", "status", "--check")
	p.never(began, c.nodes...)

	d1.mark("primary", true)
	p.awaitOwner(c, "nobody")
	d3.awaitAnswer(0, "", "status", "--check")
	d1.awaitAnswer(1, "d3 must not be the active director", "transfer", "d3")
	d1.awaitAnswer(4, "not the primary", "drain", "d1")
	d1.awaitAnswer(0, "", "undrain", "d1")
	for _, n := range []*node{d1, d2} {
		if out, err := exec.Command(os.Getenv("IPVS_HA_BIN"), "turn", "--wait", "1m", "--config", n.dir+".yaml", "--", "true").CombinedOutput(); err != nil {
			t.Fatalf("turn of %s: %v: %s", n.name, err, out)
		}
	}
	d1.kill(syscall.SIGTERM)
	d3.awaitAnswer(0, "no reachable director is the primary", "status")
	d1.start()
	d3.awaitAnswer(0, "\nd1 has been serving", "status")
	p.never(began, d2, d3)

	d2.mark("primary", true)
	d3.awaitAnswer(0, "attention: d1, d2: more than one director is the primary", "status")
	d1.mark("primary", false)
	p.awaitOwner(c, "d1")
	d2.mark("primary", false)
	d2.awaitEvent("d2", "standby", "gave up the VIPs: not the primary")
	c.await("no VIP on the demoted node", func() error {
		out := c.runIn(d2.ns, "ip", "addr", "show", "eth0")
		return unless(!strings.Contains(out, "10.9.0.100"), "%s", out)
	})
	d2.mark("primary", true)
	d3.awaitAnswer(0, "\nd2 has been serving", "status")
	p.never(began, d3)
	p.check("switchovers")
	told, err := d3.events()
	must(t, err)
	for _, e := range told.Events {
		if e.Node == "d3" && e.Kind == "active" {
			t.Errorf("an event of a replica: %+v", e)
		}
	}
}

// TestTrackedPrimaryBindsAll checks that a director whose configuration lacks the entry never serves, even when
// it starts while the only director with the entry is down.
func TestTrackedPrimaryBindsAll(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	began := time.Now()
	c := newLab(t, threeNodes, owning(vipsOnly), slowly)
	d1, d2, d3 := c.nodes[0], c.nodes[1], c.nodes[2]
	d1.config += fmt.Sprintf("track: [{file: %s.primary, primary: true}]\n", d1.dir)
	c.startAll()
	c.awaitLeader()
	d3.awaitAnswer(0, "", "apply", "-f", c.tableFile())
	p := c.newProbe("10.9.0.100")
	d3.awaitAnswer(1, "NOBODY SERVES: no director is the primary", "status", "--check")
	d1.mark("primary", true)
	p.awaitOwner(c, "nobody")
	d3.awaitAnswer(1, "d2, d3: never serves, because it does not track file", "status", "--check")

	d1.kill(syscall.SIGTERM)
	d2.kill(syscall.SIGTERM)
	d2.start()
	d2.awaitAnswer(0, "no reachable director is the primary", "status")
	p.never(began, d2, d3)

	d1.config = d2.config
	d1.start()
	d2.awaitAnswer(0, "", "status", "--check")
}

// TestTrackedLinkLocal checks that a link-local gateway is found through each name of its interface.
func TestTrackedLinkLocal(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	const long = "a-long-alternative-name"
	c := newLab(t, threeNodes, owning(vipsOnly), slowly)
	for _, n := range c.nodes {
		c.run("ip", "-n", n.ns, "link", "property", "add", "dev", "eth0", "altname", "lan0", "altname", long)
		n.config += fmt.Sprintf("track: [{interface: %[1]s}, {gateway: fe80::1%%eth0}, {gateway: fe80::1%%lan0}, {gateway: fe80::1%%%[1]s}]\n", long)
	}
	c.host(c.prefix+"g", "10.9.0.60")
	c.run("ip", "-n", c.prefix+"g", "address", "add", "fe80::1/64", "dev", "eth0", "nodad")
	c.startAll()
	for _, n := range c.nodes {
		c.awaitEligible(n, "")
	}
}

// TestTrackedBesideASharedFault checks that the VIP goes where the application works, although another
// object fails everywhere, and not to the preferred director, whose check has no result.
func TestTrackedBesideASharedFault(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	c := newLab(t, threeNodes, owning(vipsOnly), slowly)
	for _, n := range c.nodes {
		n.config += fmt.Sprintf("track: [{file: %[1]s.never}, {file: %[1]s.works}, {exec: [/bin/true], interval: 1s, timeout: 1s}]\nchecks: {socket: %[1]s.checker}\n", n.dir)
	}
	d1, d2, d3 := c.nodes[0], c.nodes[1], c.nodes[2]
	d1.mark("works", true)
	d3.mark("works", true)
	c.startAll()
	d1.checker()
	d2.checker()
	c.awaitLeader()
	d3.awaitAnswer(0, "", "apply", "-f", c.tableFile())
	d3.awaitAnswer(0, "", "prefer", "d3", "100")
	d3.awaitAnswer(0, "\nd1 has been serving", "status")
	d2.mark("works", true)
	d1.mark("works", false)
	d3.awaitAnswer(0, "\nd2 has been serving", "status")
}

// TestWriterStaysWithItsPrimary: neither a change of the table nor a former primary that returns takes the writer's address.
func TestWriterStaysWithItsPrimary(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	const table = "groups: {%s: {vips: [10.9.0.100], prefer: [d1, d2], failback: 1s}}\nservices: []\n"
	for _, group := range []string{"writer", "default"} {
		t.Run(group, func(t *testing.T) {
			alongside(t)
			c := newLab(t, aPair, owning(vipsOnly), slowly, withKey("cluster.failback", "1s"))
			for _, n := range c.nodes {
				n.config += fmt.Sprintf("track: [{file: %s.primary, primary: true, groups: [%s]}]\n", n.dir, group)
			}
			d1, d2 := c.nodes[0], c.nodes[1]
			d1.mark("primary", true)
			c.startAll()
			c.awaitLeader()
			d1.awaitAnswer(0, "", "prefer", "d1", "100")
			d1.awaitAnswer(0, "", "apply", "-f", c.tableFile())
			if group != "default" {
				backup := d1.dir + ".backup"
				d1.mustHA("backup", backup)
				d1.mustApply(fmt.Sprintf(table, group), "apply", "-f", "-", "--allow-deletes", "9")
				for _, args := range [][]string{{"apply", "-f", "-"}, {"restore", "--yes", "--allow-deletes", "9", backup}, {"rollback"}} {
					if out, code := d2.haInput(fmt.Sprintf(table, "db"), args...); code != 1 || !strings.Contains(out, "a replica could serve") {
						t.Fatalf("%v: exit status %d: %s", args, code, out)
					}
				}
			}
			p := c.newProbe("10.9.0.100")
			p.awaitOwner(c, "nobody")
			d1.awaitAnswer(0, "", "status", "--check")

			d1.kill(syscall.SIGTERM)
			d2.mark("primary", true)
			p.awaitOwner(c, "d1")
			promoted := time.Now()
			d1.start()
			d2.awaitAnswer(0, "d2 has served as the primary since", "status")
			out, _ := exec.Command(os.Getenv("IPVS_HA_BIN"), "turn", "--wait", "8s", "--config", d2.dir+".yaml", "--", "true").CombinedOutput()
			if !strings.Contains(string(out), "could not be interrupted") {
				t.Errorf("turn: %s", out)
			}
			d2.awaitAnswer(1, "more than one director is the primary", "status", "--check")
			d2.awaitAnswer(4, "may be stale", "drain", "d2")
			d2.awaitAnswer(0, "", "undrain", "d2")
			d2.awaitAnswer(1, "ipvs-ha transfer d1 --force", "transfer", "d1", "--group", group)

			// Without its peer, d1 depends on its own disk.
			d2.kill(syscall.SIGTERM)
			d1.kill(syscall.SIGKILL)
			d1.start()
			d1.awaitAnswer(1, "d2 has served as the primary since", "status", "--check")
			p.never(promoted, d1)

			d1.awaitAnswer(2, "needs NODE", "transfer", "--force")
			must(t, unless(strings.Contains(d1.mustHA("transfer", "d1", "--group", group, "--force"), "d1 serves"), "no word of the new owner"))
			p.awaitOwner(c, "d2")
			forced := time.Now()
			d2.start()
			d1.awaitAnswer(0, "d1 has served as the primary since", "status")
			p.never(forced, d2)
			d1.awaitAnswer(0, "d2 serves", "transfer", "d2", "--group", group, "--force")
			p.awaitOwner(c, "d1")
		})
	}
}

// TestStalePrimaryIsBarred has a former primary that boots while only the witness knows of its successor.
func TestStalePrimaryIsBarred(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	c := newLab(t, named("d1", "d2", "w1"), owning(vipsOnly), slowly)
	d1, d2, w1 := c.nodes[0], c.nodes[1], c.nodes[2]
	for _, n := range []*node{d1, d2} {
		n.config += fmt.Sprintf("track: [{file: %s.primary, primary: true}]\n", n.dir)
	}
	d1.mark("primary", true)
	c.startAll()
	c.awaitLeader()
	w1.awaitAnswer(0, "", "apply", "-f", c.tableFile())
	p := c.newProbe("10.9.0.100")
	p.awaitOwner(c, "nobody")

	for _, from := range []*node{d1, d2} { // a switchover in which both pass, and its reversal
		to := map[*node]*node{d1: d2, d2: d1}[from]
		to.mark("primary", true)
		w1.awaitAnswer(0, "more than one director is the primary", "status")
		from.mark("primary", false)
		p.awaitOwner(c, from.name)
		w1.awaitAnswer(0, "", "status", "--check")
	}

	d1.kill(syscall.SIGKILL)
	d2.mark("primary", true)
	p.awaitOwner(c, "d1")
	promoted := time.Now()
	d2.kill(syscall.SIGTERM)
	d1.start()
	w1.awaitAnswer(1, "ipvs-ha transfer d1 --force", "status", "--check")
	w1.awaitAnswer(1, "d2 has served as the primary since", "status", "--check")

	d2.start()
	w1.awaitAnswer(0, "\nd2 has been serving", "status")
	d2.mark("primary", false)
	w1.awaitAnswer(1, "no director is known to be the true primary", "status", "--check")
	d2.mark("primary", true)
	w1.awaitAnswer(0, "\nd2 has been serving", "status")
	p.never(promoted, d1)

	w1.awaitAnswer(0, "d1 serves", "transfer", "d1", "--force")
	w1.awaitAnswer(1, "d1 has served as the primary since", "status", "--check")
	p.check("a stale primary")
}
