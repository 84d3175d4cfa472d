package e2e_test

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// tooOld is the variable that names the program of the release before the previous one.
const tooOld = "IPVS_HA_TOO_OLD_BIN" // TOO_OLD in the Makefile

// upgradeStep is what a refusal tells the operator.
const upgradeStep = "upgrade all members to " + release.Previous + " first, or stop all agents"

// TestUpgradeThatSkipsARelease is refused while the old agents serve, and works after all have stopped. A member that
// has missed it then returns.
func TestUpgradeThatSkipsARelease(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	for _, f := range []formation{aPair, threeNodes} {
		t.Run(string(f), func(t *testing.T) {
			alongside(t)
			old := released(t, tooOld)
			l := newLab(t, f, onlyVIPs(pairVIP), withProgram(old))
			l.start()
			p := l.newProbe(pairVIP)
			owner := l.node(p.awaitOwner(l, "nobody"))
			table := owner.mustHA("get")

			// This is what the packages run.
			l.onEach(func(n *node) {
				out, err := exec.Command(os.Getenv("IPVS_HA_BIN"), "turn", "--config", n.dir+".yaml", "--", "true").CombinedOutput()
				if err == nil || !strings.Contains(string(out), upgradeStep) {
					t.Errorf("turn on %s: %v\n%s", n.name, err, out)
				}
			})

			standby := l.others(owner)[0]
			standby.kill(syscall.SIGTERM)
			standby.program = ""
			must(t, os.Truncate(standby.dir+".log", 0))
			standby.start()
			err := standby.awaitExit()
			log, _ := os.ReadFile(standby.dir + ".log")
			if err == nil || !strings.Contains(string(log), upgradeStep) || strings.Contains(string(log), "event=") {
				t.Fatalf("the new agent has ended with %v, want the step and no event:\n%s", err, log)
			}
			p.awaitSeen(owner)

			for _, n := range l.nodes {
				n.kill(syscall.SIGTERM)
			}
			late := owner
			stopped := time.Now()
			for _, n := range l.others(late) {
				n.program = ""
				n.start()
			}
			p.awaitTaken(l, late.name, stopped)

			returned := time.Now()
			late.start()
			for _, n := range l.others(late) {
				l.await("the old member in the status of "+n.name, func() error {
					out, code := n.ha("status", "--check")
					return unless(code != 0 && strings.Contains(out, late.name) && strings.Contains(out, release.Remedy), "%s", out)
				})
			}
			if out, code := standby.ha("transfer", late.name, "--timeout", "2s"); code == 0 {
				t.Errorf("the VIP may move to the old member: %s", out)
			}
			p.awaitTaken(l, late.name, time.Now())
			if last := p.last(late.name); last.After(returned) {
				t.Errorf("the old member has served %v after its return", last.Sub(returned))
			}

			late.kill(syscall.SIGTERM)
			late.program = ""
			late.start()
			l.awaitWhole()
			p.check("the upgrade")
			for _, n := range l.nodes {
				if now := n.mustHA("get"); now != table {
					t.Errorf("%s has the table\n%swant\n%s", n.name, now, table)
				}
			}
		})
	}
}
