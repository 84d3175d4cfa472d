package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestRemovedDirectorLeavesNothing removes one director while its agent runs, and one while it is stopped.
func TestRemovedDirectorLeavesNothing(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	testenv.Program(t, "nft")
	alongside(t)
	l := newLab(t, threeNodes, withoutServices, slowly, allowing("10.9.0.0/24, 192.0.2.0/24"))
	l.startAll()
	leader := l.awaitLeader()
	leader.mustApply(vipsOnly+"groups: {edge: {vips: [192.0.2.6], everywhere: true}}\n", "apply", "-f", "-")
	traces := func(n *node) string {
		return l.runIn(n.ns, "ip", "-brief", "address") + l.runIn(n.ns, "nft", "list", "tables")
	}
	for _, n := range l.nodes {
		l.await("reserve on "+n.name, func() error {
			got := l.runIn(n.ns, "ip", "-brief", "address")
			return unless(strings.Contains(got, "192.0.2.6"), "%s", got)
		})
	}
	leaves := func(n *node) {
		t.Helper()
		if err := n.awaitExit(); err == nil {
			t.Errorf("%s has ended without an error", n.name)
		}
		if got := traces(n); strings.Contains(got, "ipvs") || strings.Contains(got, "10.9.0.100") {
			t.Errorf("%s still has:\n%s", n.name, got)
		}
	}

	stopped := l.others(leader)[0]
	stopped.kill(syscall.SIGTERM)
	leader.awaitAbsenceOf(stopped)
	if out := leader.mustHA("members", "remove", stopped.name); !strings.Contains(out, "ipvs-ha release --all") {
		t.Errorf("members remove says: %s", out)
	}
	stopped.start()
	leaves(stopped)

	running := l.others(leader)[1]
	leader.mustHA("members", "remove", running.name)
	leaves(running)
}

// TestCopyLeavesTheGroups lets a copy of a director announce a group while the original is cut off.
func TestCopyLeavesTheGroups(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Campaign, testenv.NativeCampaign)
	l := newLab(t, threeNodes, withoutServices, slowly, withKey("vip.allow", "[192.0.2.0/24]"))
	l.startAll()
	leader := l.awaitLeader()
	leader.mustApply("groups: {edge: {vips: [192.0.2.6], everywhere: true}}\nservices: []\n", "apply", "-f", "-")
	announces := func(n *node) bool { return strings.Contains(l.runIn(n.ns, "ip", "-brief", "address"), "192.0.2.6") }
	await := func(what string, check func() bool) {
		t.Helper()
		l.await(what, func() error {
			return unless(check(), "not yet")
		})
	}
	original, clone := l.others(leader)[0], l.addNode("d4", "10.9.0.14")
	await("the group on the original", func() bool { return announces(original) })
	l.net().Cable(original.ns, false)
	l.run("cp", "-aT", original.dir, clone.dir)
	clone.name, clone.keys = original.name, original.keys
	clone.start()
	await("the group on the copy", func() bool { return announces(clone) })
	l.net().Cable(original.ns, true)
	await("one of them that announces nothing", func() bool { return announces(original) != announces(clone) })
}

// TestCheckerRestartsWithUnreloadedFile restarts the checker of the primary with an edited file, and with a broken one.
func TestCheckerRestartsWithUnreloadedFile(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	l := newLab(t, named("d1"), withoutServices)
	n := l.nodes[0]
	n.expect, n.join, n.cluster = 1, n.address, unhurried
	write := func(word, more string) {
		n.config = fmt.Sprintf("vip: {interface: eth0}\nchecks: {socket: %s.checker}\n"+
			"track: [{exec: [/bin/sh, -c, 'echo %s >%[1]s.ran'], primary: true, timeout: 20s}]\n%[3]s", n.dir, word, more)
		n.configure()
	}
	var checker *netlab.Process
	stop := func() {
		if checker != nil {
			_ = checker.Process.Kill()
			<-checker.Done
		}
	}
	defer stop()
	restart := func() {
		stop()
		cmd := exec.Command(n.binary(), "checker", "--config", n.dir+".yaml")
		cmd.Env = []string{}
		checker = n.lab.net().Start(n.ns, cmd, os.DevNull)
	}
	runs := func(word string) {
		t.Helper()
		for range 2 { // a command of the killed checker may write once more
			_ = os.Remove(n.dir + ".ran")
			l.await("a run of the command "+word, func() error {
				text, err := os.ReadFile(n.dir + ".ran")
				return unless(err == nil && string(text) == word+"\n", "%q, %v", text, err)
			})
		}
	}
	write("old", "")
	restart()
	n.start()
	runs("old")

	write("new", "")
	restart()
	runs("old")
	write("new", "hooks: {\n")
	restart()
	runs("old")

	write("new", "")
	stop()
	must(t, os.Remove(n.dir+".checker.commands"))
	restart()
	n.awaitWords("status", "lacks commands that are in effect")
	n.mustHA("reload")
	runs("new")
}
