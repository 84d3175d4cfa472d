package e2e_test

import (
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// followScript plays a program that follows the VIP. Its stop lasts as long as the file slow exists.
const followScript = `case $IPVS_HA_STATE in
active) echo "$IPVS_HA_NODE+" >>"$0.log"; [ -e "$1.broken" ] || touch "$1.runs";;
standby) while [ -e "$1.slow" ]; do sleep 0.05; done; rm -f "$1.runs"; echo "$IPVS_HA_NODE-" >>"$0.log";;
esac`

// follow gives the directors that program for a group, and returns a function that waits for the last hooks.
func (l *lab) follow(group, wait string, directors ...*node) (awaitHooks func(last string)) {
	script := l.dir + "/follow"
	must(l.t, os.WriteFile(script, []byte(followScript), 0o644))
	for _, n := range directors {
		hooks := fmt.Sprintf("active: [/bin/sh, %s, %s], standby: [/bin/sh, %[1]s, %[2]s]", script, n.dir)
		if group != "default" {
			hooks = fmt.Sprintf("groups: {%s: {%s}}", group, hooks)
		}
		n.config += fmt.Sprintf("track: [{file: %s.runs, owner_only: true, groups: [%s]}]\nchecks: {socket: %[1]s.checker}\n", n.dir, group)
		if wait != "" {
			hooks += ", wait_for_standby: " + wait
		}
		n.config += fmt.Sprintf("hooks: {%s, timeout: 5m}\n", hooks)
		n.configure()
		n.checker()
	}
	return func(last string) {
		l.t.Helper()
		l.await("hooks "+last, func() error {
			text, _ := os.ReadFile(script + ".log")
			ran := strings.Join(strings.Fields(string(text)), " ")
			return unless(strings.HasSuffix(ran, last), "%s", ran)
		})
		must(l.t, os.Remove(script+".log"))
	}
}

// awaitActiveHook waits until n has run the hook active since the last awaitHooks. A short wait for the former owner fails
// no check, so a command could otherwise repeat the hooks before they have run once.
func (n *node) awaitActiveHook() {
	n.lab.t.Helper()
	n.lab.await("the hook active of "+n.name, func() error {
		ran, _ := os.ReadFile(n.lab.dir + "/follow.log")
		return unless(strings.Contains(string(ran), n.name+"+"), "%s", ran)
	})
}

// TestProgramFollowsTheVIP has a wait that is longer than the test's patience, so each one must end for a reason.
func TestProgramFollowsTheVIP(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	for _, group := range []string{"default", "dhcp"} {
		t.Run(group, func(t *testing.T) {
			alongside(t)
			c := newLab(t, barePair, owning(vipsOnly), slowly)
			awaitHooks := c.follow(group, "10m", c.nodes...)
			c.startAll()
			c.awaitLeader()
			d1, d2 := c.nodes[0], c.nodes[1]
			add := []string{"vip", "add", "10.9.0.100"}
			if group != "default" {
				add = append(add, "--group", group, "--one-owner")
			}
			d1.awaitAnswer(0, "", add...)
			transfer := func(to *node) {
				to.awaitCheck()
				to.awaitAnswer(0, "", "transfer", to.name, "--group", group)
			}
			transfer(d1)
			d1.awaitActiveHook()
			d2.awaitCheck()
			d1.awaitAnswer(0, "idle (owner only)  d2", "status")
			d2.awaitAnswer(0, "d1: active of group "+group+": done", "hooks", "run")
			awaitHooks("d2- d1+")

			d1.mark("slow", true)
			transfer(d2)
			c.newProbe("10.9.0.100").awaitSeen(d2)
			d1.awaitAnswer(1, "the hook active waits", "status", "--check")
			d1.awaitAnswer(0, "the hook active waits", "outages")
			d1.mark("slow", false)
			awaitHooks("d1- d2+")

			d2.awaitCheck()
			d2.mark("runs", false)
			awaitHooks("d2- d1+")

			d2.awaitCheck()
			d1.kill(syscall.SIGTERM)
			awaitHooks("d1- d2+")
			d1.start()

			d1.awaitCheck()
			d2.kill(syscall.SIGKILL)
			awaitHooks("d2-")
			d1.awaitAnswer(1, "the hook active waits", "status", "--check")
			d2.start()
			awaitHooks("d2- d1+")

			// The restarts have made both directors forget their earlier failures.
			d1.awaitCheck()
			d1.mark("broken", true)
			d2.mark("broken", true)
			transfer(d2)
			d2.awaitStatus("did not help")
			awaitHooks("d1- d2+ d2- d1+")
			d1.mark("broken", false)
			d2.awaitAnswer(0, "", "hooks", "run", "--group", group)
			d1.awaitCheck()
		})
	}
}

// TestPlannedMovesWaitByDefault has no wait_for_standby. Each kind of planned move waits for a slow hook, also from a
// member of the previous release, and the failure of the program does not.
func TestPlannedMovesWaitByDefault(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	old := released(t, newest)
	alongside(t)
	for _, group := range []string{"default", "dhcp"} {
		t.Run(group, func(t *testing.T) {
			alongside(t)
			c := newLab(t, barePair, owning(vipsOnly), slowly)
			d1, d2 := c.nodes[0], c.nodes[1]
			d1.program = old
			awaitHooks := c.follow(group, "", d1, d2)
			c.startAll()
			c.awaitLeader()
			add := []string{"vip", "add", "10.9.0.100"}
			if group != "default" {
				add = append(add, "--group", group, "--one-owner")
			}
			d2.awaitSuccess(add...)

			// from begins a move away from d1, whose hook standby then hangs.
			from := func(move func()) {
				d2.awaitCheck()
				d2.awaitSuccess("transfer", "d1", "--group", group)
				d1.awaitActiveHook()
				d2.awaitCheck()
				d2.awaitSuccess("hooks", "run")
				awaitHooks("d2- d1+")
				d1.mark("slow", true)
				move()
			}
			ordered := func(move func()) {
				from(move)
				d2.awaitStatus("the hook active waits")
				d1.mark("slow", false)
				awaitHooks("d1- d2+")
			}
			transfer := func() { d2.awaitSuccess("transfer", "d2", "--group", group) }

			ordered(transfer)
			d1.kill(syscall.SIGTERM)
			d1.program = ""
			d1.start()

			ordered(func() { d2.awaitSuccess("drain", "d1") })
			d2.awaitSuccess("undrain", "d1")
			ordered(func() { must(t, d1.cmd.Process.Signal(syscall.SIGTERM)) })
			must(t, d1.awaitExit())
			d1.start()

			from(func() { d1.mark("runs", false) })
			awaitHooks("d2+")
			d1.mark("slow", false)
			if log := fileText(t, d2.dir+".log"); strings.Contains(log, "the wait for the former owner has ended") {
				t.Errorf("a wait has lasted to its end:\n%s", log)
			}
		})
	}
}

// TestProgramFollowsBesideARelease checks that an owner of each version waits for the hook of the other.
func TestProgramFollowsBesideARelease(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	old := released(t, newest)
	alongside(t)
	c := newLab(t, barePair, owning(vipsOnly), slowly)
	d1, d2 := c.nodes[0], c.nodes[1]
	d2.program = old
	awaitHooks := c.follow("default", "10m", d1, d2)

	var taken net.Listener
	c.net().Do(d1.ns, func() (err error) { taken, err = net.Listen("tcp", ":7400"); return err })
	d1.start()
	if err := d1.awaitExit(); fmt.Sprint(err) != "exit status 1" {
		t.Errorf("an agent whose port is taken: %v", err)
	}
	must(t, taken.Close())

	c.startAll()
	c.awaitLeader()
	d1.awaitAnswer(0, "", "vip", "add", "10.9.0.100")
	d1.awaitCheck()
	d1.awaitAnswer(0, "", "transfer", "d1")
	d1.awaitActiveHook()
	d2.awaitCheck()
	d2.awaitAnswer(0, "d1: active of group default: done", "hooks", "run")
	awaitHooks("d2- d1+")

	d2.awaitAnswer(0, "", "transfer", "d2")
	awaitHooks("d1- d2+")

	d1.awaitCheck()
	d2.mark("runs", false)
	awaitHooks("d2- d1+")
}
