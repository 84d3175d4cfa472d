package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/lab/systemd"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// awaitFault waits until the node itself reports a fault with that code.
func (n *node) awaitFault(code string) {
	n.lab.t.Helper()
	n.lab.await(fmt.Sprint("the fault ", code, " of ", n.name), func() error {
		s, err := n.status()
		has := func(f api.Fault) bool { return f.Code == code && slices.Contains(f.Nodes, n.name) }
		return unless(slices.ContainsFunc(s.Faults, has), "%v, %v", s.Faults, err)
	})
}

// TestUnitFollowsTheVIP has a real systemd, and a unit like those that it makes from init scripts.
func TestUnitFollowsTheVIP(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	haproxy := testenv.Program(t, "haproxy")
	alongside(t)
	c := newLab(t, barePair, owning(vipsOnly), slowly)
	c.mountCgroups()
	d1, d2, managers := c.nodes[0], c.nodes[1], map[*node]manager{}
	configure := func(n *node, text string) { must(t, os.WriteFile(n.dir+".cfg", []byte(text), 0o600)) }
	const good = "global\n maxconn 10\nfrontend f\n bind :80\n"
	for _, n := range c.nodes {
		m := n.startManager()
		managers[n] = m
		configure(n, good)
		m.write("program.service", fmt.Sprintf("[Service]\nType=forking\nGuessMainPID=no\nRemainAfterExit=yes\nExecStart=%s -D -f %s.cfg\n", haproxy, n.dir))
		m.write("setup.service", "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n")
		m.systemctl("start setup")
		hook := func(verb string) string { return configs.CommandName(systemd.Dir(m.dir).Systemctl(verb, "program")) }
		n.config += "track: [{unit: program.service, owner_only: true}, {unit: setup.service}]\n"
		n.config += fmt.Sprintf("hooks: {active: %s, standby: %s}\nchecks: {socket: %s.checker}\n", hook("start"), hook("stop"), n.dir)
		n.configure()
	}
	d1.checker()
	c.startAll()
	c.awaitLeader()
	d1.awaitAnswer(0, "", "vip", "add", "10.9.0.100")
	d1.awaitAnswer(0, "", "transfer", "d1")
	d2.awaitFault("no-checker")
	d2.checker()
	d1.awaitAnswer(0, "", "hooks", "run")
	d1.awaitCheck()
	p := c.newProbe("10.9.0.100")

	managers[d1].systemctl("kill --signal=KILL program")
	p.awaitSeen(d2)
	d1.awaitCheck()

	configure(d1, "garbage\n")
	turn := exec.Command(d2.binary(), "turn", "--wait", "10m", "--config", d2.dir+".yaml", "--", "touch", d2.dir+".turned")
	waiting := c.net().Start(d2.ns, turn, d2.dir+".turn")
	d1.awaitFault("start-failed")
	c.await("the obstacle of turn", func() error {
		said, _ := os.ReadFile(d2.dir + ".turn")
		return unless(strings.Contains(string(said), "d1 is not ready"), "%s", said)
	})
	d2.awaitAnswer(1, "reset-failed program.service", "status", "--check")
	if _, err := os.Stat(d2.dir + ".turned"); err == nil {
		t.Fatal("turn has run its command on the only host that can run the program")
	}
	configure(d1, good)
	managers[d1].systemctl("reset-failed program")
	c.await("the end of turn", func() error {
		return unless(waiting.Ended() && turn.ProcessState.Success(), "it still waits, or has failed")
	})
	d1.awaitCheck()

	managers[d2].systemctl("restart program")
	d1.awaitAnswer(0, "a second copy of unit program.service runs on d2", "status")
	d1.awaitCheck()
	d1.awaitAnswer(0, "", "hooks", "run")
	must(t, os.Remove(systemd.Dir(managers[d2].dir).UnitFile("program.service")))
	managers[d2].systemctl("daemon-reload")
	d2.awaitFault("unit-unloadable")
}

// TestProgramOutsideItsUnit restarts a program as a vendor's init script does if it is called without systemctl. It
// runs alone, because only one test at a time can mount the cgroups.
func TestProgramOutsideItsUnit(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	haproxy := testenv.Program(t, "haproxy")
	c := newLab(t, barePair, owning(vipsOnly), slowly)
	c.mountCgroups()
	managers := map[*node]manager{}
	for _, n := range c.nodes {
		m := n.startManager()
		managers[n] = m
		must(t, os.WriteFile(n.dir+".cfg", []byte("global\n maxconn 10\nfrontend f\n bind :80\n"), 0o600))
		m.write("program.service", fmt.Sprintf("[Service]\nType=forking\nGuessMainPID=no\nRemainAfterExit=yes\nExecStart=%s -D -f %s.cfg\n", haproxy, n.dir))
		m.systemctl("start program")
		n.config += "track: [{unit: program.service}, {tcp: '127.0.0.1:80'}]\n"
	}
	c.start()
	c.nodes[0].awaitCheck()

	for _, n := range c.nodes {
		managers[n].systemctl("kill --signal=KILL program")
		c.net().Start(n.ns, exec.Command(haproxy, "-f", n.dir+".cfg"), n.dir+".outside")
		n.awaitFault("unit-in-doubt")
		n.awaitAnswer(0, "probably runs outside the unit", "status")
		n.awaitCheck()
	}
}
