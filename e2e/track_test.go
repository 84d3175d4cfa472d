package e2e_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const vipsOnly = "vips: [{address: 10.9.0.100}]\nservices: []\n"

// daemon starts a process on the host of n, and returns a function that kills it.
func (n *node) daemon(name string) (kill func()) {
	n.lab.t.Helper()
	shell, err := exec.LookPath("bash")
	must(n.lab.t, err)
	path := filepath.Join(n.lab.dir, name)
	must(n.lab.t, os.Symlink(shell, path))
	cmd := exec.Command(path, "-c", "while :; do read; done")
	input, err := cmd.StdinPipe() // blocks read
	if err == nil {
		err = cmd.Start()
	}
	must(n.lab.t, err)
	kill = func() { _ = cmd.Process.Kill(); _ = cmd.Wait(); _ = input.Close() }
	n.lab.t.Cleanup(kill)
	return kill
}

// checker starts the process that runs the node's commands.
func (n *node) checker() {
	n.lab.t.Helper()
	n.lab.net().Start(n.ns, exec.Command(os.Getenv("IPVS_HA_BIN"), "checker", "--config", n.dir+".yaml"), os.DevNull)
}

// hooked returns the states for which the node's hook has run, like "standby active".
func (n *node) hooked() string {
	text, _ := os.ReadFile(n.dir + ".hook") // missing before the first
	return strings.Join(strings.Fields(string(text)), " ")
}

func (n *node) awaitHooked(want string) {
	n.lab.t.Helper()
	n.lab.await("hook of "+n.name+" for "+want, func() error {
		got := n.hooked()
		return unless(got == want, "%s", got)
	})
}

// first returns the time of the first request that a director accepted.
func (p *probe) first(director string) (sent time.Time) {
	for _, a := range p.Accepted() {
		if a.Director == director && (sent.IsZero() || a.Sent.Before(sent)) {
			sent = a.Sent
		}
	}
	return sent
}

// TestTrackedProcess checks a cluster that only holds a VIP in front of a local process. The VIP leaves
// a director whose process has died, and stays where it is when the process has died everywhere. Both
// directors run their hooks once for the move.
func TestTrackedProcess(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	c := newLab(t, threeNodes, owning(vipsOnly), slowly, withHooks)
	kill := map[string]func(){}
	for _, n := range c.nodes {
		kill[n.name] = n.daemon("proxy-" + n.name)
		n.config += "track: [{process: proxy-" + n.name + "}]\n"
	}
	c.start()
	p := c.newProbe("10.9.0.100")
	first := c.node(p.awaitOwner(c, "nobody"))
	for _, n := range c.nodes {
		n.checker()
		if n != first {
			n.awaitHooked("standby")
		}
	}
	first.awaitHooked("active") // the newer of two changes that waited for the checker
	if out := first.mustHA("status"); !strings.Contains(out, first.name+" has been serving") && !strings.Contains(out, first.name+" serves") {
		t.Errorf("status:\n%s", out)
	}

	killed := time.Now()
	kill[first.name]()
	second := c.node(p.awaitOwner(c, first.name))
	t.Logf("the VIP was on another director %v after the process died", p.first(second.name).Sub(killed))
	p.check("process lost")
	first.awaitHooked("active standby")
	second.awaitHooked("standby active")
	if out := second.mustHA("status"); !strings.Contains(out, "attention: "+first.name+": no process proxy-"+first.name+" runs") {
		t.Errorf("status:\n%s", out)
	}

	for _, n := range c.others(second) {
		kill[n.name]()
		c.awaitEligible(n, "no process proxy-"+n.name+" runs")
	}
	kill[second.name]()
	p.stays(c, second.name, 5*time.Second)
	p.check("process lost everywhere")
	for _, n := range c.nodes {
		want := "standby"
		switch n {
		case first:
			want = "active standby"
		case second:
			want = "standby active"
		}
		if got := n.hooked(); got != want {
			t.Errorf("%s: hooks ran for %s, want %s", n.name, got, want)
		}
	}
}
