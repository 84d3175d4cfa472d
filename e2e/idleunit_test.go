package e2e_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// A unitPair is a pair whose scripts start and stop app.service under a real systemd. Its tests run alone, because only
// one test at a time can mount the cgroups.
type unitPair struct {
	*lab
	d1, d2   *node
	managers map[*node]manager
}

// newUnitPair takes the text of the unit, if it has a file, and those of the scripts. In all three, $APP is a program that
// needs the VIP, and that fails while the node is broken.
func newUnitPair(t *testing.T, unit, up, down string) unitPair {
	c := newLab(t, barePair, owning(vipsOnly), slowly, withChecker, withKey("cluster.failback", "2s"))
	c.mountCgroups()
	p := unitPair{c, c.nodes[0], c.nodes[1], map[*node]manager{}}
	for _, n := range c.nodes {
		m := n.startManager()
		p.managers[n] = m
		app := strings.NewReplacer("$APP", n.dir+".app")
		script := func(suffix, text string) {
			must(t, os.WriteFile(n.dir+suffix, fmt.Appendf(nil, "#!/bin/sh\nexport XDG_RUNTIME_DIR=%s\n%s\n", m.dir, app.Replace(text)), 0o755))
		}
		script(".app", fmt.Sprintf(`if [ -e %s.broken ] || ! ip address | grep -q 10.9.0.100/; then sleep 0.3; exit 1; fi
[ -n "$1" ] || exec sleep 9999`, n.dir))
		script(".up", "until ip address | grep -q 10.9.0.100/; do sleep 0.1; done\n"+up)
		script(".down", down)
		if unit != "" {
			m.write("app.service", app.Replace(unit))
		}
		n.config += fmt.Sprintf("track: [{unit: app.service, owner_only: true}]\nhooks: {active: [%s.up], standby: [%[1]s.down], wait_for_standby: 10s}\n", n.dir)
		n.configure()
		n.checker()
	}
	return p
}

// edit changes the configuration of both directors.
func (p unitPair) edit(from, to string) {
	for _, n := range p.nodes {
		n.config = strings.Replace(n.config, from, to, 1)
		n.configure()
	}
}

func (p unitPair) begin() {
	p.start()
	p.moveTo(p.d1)
}

// moveTo returns when the program runs on n.
func (p unitPair) moveTo(n *node) {
	p.t.Helper()
	n.awaitAnswer(0, "", "transfer", n.name)
	p.awaitProgram(n)
}

func (p unitPair) awaitProgram(n *node) {
	p.t.Helper()
	p.await("the program on "+n.name, func() error {
		out, _ := n.ha("status")
		return unless(strings.Contains(strings.Join(strings.Fields(out), " "), "passing "+n.name), "%s", out)
	})
}

// reboot leaves the node with a unit that has forgotten its state, or whose start at the boot has failed.
func (p unitPair) reboot(n *node, enabled bool) {
	p.t.Helper()
	n.kill(syscall.SIGTERM)
	p.managers[n].systemctl("reset-failed")
	if enabled && p.managers[n].command("start", "app").Run() == nil {
		p.t.Fatal("the program starts without the VIP")
	}
	n.start()
}

// requireReady expects a check that passes, a turn for the owner d1, and a failback to d2.
func (p unitPair) requireReady() {
	p.t.Helper()
	p.d1.awaitCheck()
	p.d1.mustHA("prefer", "d2", "90")
	p.awaitProgram(p.d2)
	p.d1.mustHA("prefer", "d1", "95")
	p.awaitProgram(p.d1)
	p.turn(p.d1)
}

func (p unitPair) turn(n *node) {
	p.t.Helper()
	p.runIn(n.ns, os.Getenv("IPVS_HA_BIN"), "turn", "--wait", "1m", "--config", n.dir+".yaml", "--", "true")
}

// requireMemoryOfFailure lets a start fail on the standby d2, and ends with the repair and the remedy.
func (p unitPair) requireMemoryOfFailure(enabled bool, remedy ...string) {
	p.t.Helper()
	p.awaitProgram(p.d1)
	p.d1.mustHA("prefer", "d1", "90")
	p.d1.awaitCheck()
	must(p.t, os.WriteFile(p.d2.dir+".broken", nil, 0o600))
	p.d1.awaitAnswer(0, "", "transfer", "d2")
	p.d2.awaitFault("start-failed")
	p.awaitProgram(p.d1)

	p.reboot(p.d2, enabled)
	p.d2.awaitFault("start-failed")
	p.d1.awaitAnswer(1, "app.service", "status", "--check")

	must(p.t, os.Remove(p.d2.dir+".broken"))
	p.d1.awaitAnswer(0, "", remedy...)
	p.d1.awaitCheck()
}

// requireFailedRestart kills the program on the owner d1, where it cannot start again.
func (p unitPair) requireFailedRestart() {
	p.t.Helper()
	p.d1.awaitCheck()
	time.Sleep(3 * time.Second) // an earlier end could count as a failed start by itself

	must(p.t, os.WriteFile(p.d1.dir+".broken", nil, 0o600))
	p.managers[p.d1].systemctl("kill --signal=KILL app")
	p.awaitProgram(p.d2)
	p.d1.awaitFault("start-failed")
}

const (
	appUnit      = "[Service]\nExecStartPre=$APP check\nExecStart=$APP\n"
	startApp     = "systemctl --user start app"
	stopApp      = "systemctl --user stop app || :"
	runTransient = "systemd-run --user --unit=app --collect $APP"
)

func TestUnitThatFailsAtEachBoot(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	p := newUnitPair(t, appUnit, startApp, stopApp)
	p.begin()

	p.reboot(p.d2, true)
	p.d2.awaitFault("idle-unit")
	p.requireReady()
	p.requireMemoryOfFailure(true, "hooks", "run")
}

func TestUnitThatAScriptMakes(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	p := newUnitPair(t, "", runTransient, stopApp)
	p.begin()
	p.moveTo(p.d2)
	p.moveTo(p.d1)

	p.reboot(p.d2, false)
	p.requireReady()
	p.requireMemoryOfFailure(false, "transfer", "d2")
}

// TestUnitThatAScriptMakesInAnUpgrade checks that a standby remembers, across an upgrade and a downgrade, that its hook
// has made the unit.
func TestUnitThatAScriptMakesInAnUpgrade(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	p := newUnitPair(t, "", runTransient, stopApp)
	replace := func(n *node, program string) {
		n.kill(syscall.SIGTERM)
		n.program = program
		n.start()
	}
	old := released(t, newest)
	p.d1.program = old
	p.d2.program = old
	p.begin()
	p.moveTo(p.d2)
	p.moveTo(p.d1)
	p.d1.awaitCheck()

	replace(p.d2, "")
	p.d1.awaitCheck()
	p.turn(p.d1)
	replace(p.d1, "")
	p.d1.awaitCheck()
	p.moveTo(p.d1)
	p.d1.awaitCheck()

	replace(p.d2, old)
	p.d1.awaitCheck()
	p.moveTo(p.d2)
}

// TestUnitWhoseRestartFails needs a run with systemd 254 or newer too: make systemd-test DEBIAN=trixie
func TestUnitWhoseRestartFails(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	for name, service := range map[string]string{
		"before the program": "ExecStartPre=$APP check\nExecStart=$APP\n",
		"in the program":     "Type=notify\nNotifyAccess=all\nExecStart=/bin/sh -ec '$APP check; systemd-notify --ready; exec $APP'\n",
		"in its parent":      "Type=forking\nExecStart=/bin/sh -ec '$APP check; $APP &'\n",
	} {
		t.Run(name, func(t *testing.T) {
			p := newUnitPair(t, "[Service]\nRestart=always\n"+service, startApp, stopApp)
			p.edit("owner_only: true", "owner_only: true, fall: 3") // the restart must fail while its host is still the owner
			p.begin()
			p.requireFailedRestart()
		})
	}
}

// TestUnitWhoseRestartFailsAfterTheMove has a hook standby that is too slow to cancel the restart.
func TestUnitWhoseRestartFailsAfterTheMove(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	p := newUnitPair(t, appUnit+"Restart=always\nRestartSec=1\n", startApp, "sleep 4\n"+stopApp)
	p.edit("owner_only: true", "owner_only: true, on_crash: move")
	p.begin()
	p.requireFailedRestart()
}

// TestUnitThatStartsNowhereStopsNoTurn: an upgrade must be able to restart both directors.
func TestUnitThatStartsNowhereStopsNoTurn(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	p := newUnitPair(t, appUnit, startApp, stopApp)
	p.begin()

	for _, n := range p.nodes {
		must(t, os.WriteFile(n.dir+".broken", nil, 0o600))
	}
	p.d1.awaitAnswer(0, "", "transfer", "d2")
	p.d2.awaitFault("start-failed")
	p.turn(p.d2)
	p.turn(p.d1)
}

// TestHooksRunJustBeforeAMove has a program that the owner does not see come up before it leaves.
func TestHooksRunJustBeforeAMove(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	c := newLab(t, barePair, owning(vipsOnly), slowly, withChecker)
	d1, d2 := c.nodes[0], c.nodes[1]
	for _, n := range c.nodes {
		n.config += fmt.Sprintf("track: [{file: %s.up, owner_only: true, interval: 10s}]\nhooks: {active: [/bin/true], standby: [/bin/true]}\n", n.dir)
		n.configure()
		n.checker()
	}
	must(t, os.WriteFile(d2.dir+".up", nil, 0o600))
	c.start()
	d1.awaitAnswer(0, "", "transfer", "d1")
	d2.kill(syscall.SIGTERM)
	awaitMemory := func(failed bool) {
		c.await(fmt.Sprint("record with a failed start: ", failed), func() error {
			stored, err := os.ReadFile(d1.dir + "/starts.json")
			return unless(strings.Contains(string(stored), "failed_in") == failed, "%s, %v", stored, err)
		})
	}
	awaitMemory(true)

	d1.awaitAnswer(1, "d1: active of group default: done", "hooks", "run", "--force")
	d2.start()
	d1.awaitAnswer(0, "", "transfer", "d2")
	awaitMemory(false)
	d1.awaitCheck()
}
