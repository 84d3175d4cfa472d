package e2e_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// awaitStatus waits until status succeeds on n, and its output contains the given words. An agent
// that has just started is not listening yet.
func (n *node) awaitStatus(words string) {
	n.lab.t.Helper()
	n.lab.await("status with "+words, func() error {
		out, code := n.ha("status")
		return unless(code == 0 && strings.Contains(out, words), "%s", out)
	})
}

// TestStatusSaysWhoServes checks that status names the active director, and the reason if no
// director is serving: first VIPs that no director may take, then a lost majority.
func TestStatusSaysWhoServes(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, threeNodes, slowly)
	for _, n := range l.nodes {
		n.config = "vip: {interface: eth0, allow: [10.8.0.0/16]}\n"
	}
	l.startAll()
	asked := l.awaitLeader()
	asked.awaitStatus("\nnothing to serve: the table is empty; ")
	asked.haInput(l.vipTable(), "apply", "--force", "-f", "-")
	asked.awaitStatus("lb: NOBODY SERVES; ")
	asked.awaitStatus("\nd1, d2, d3: vip 10.9.0.100/32@eth0")
	l.await("status --check that says the same", func() error { // directors notice such a fault at different times
		out, code := asked.ha("status", "--check")
		return unless(code == 1 && strings.HasPrefix(out, "lb: NOBODY SERVES: d1, d2, d3: vip "), "exit %d, %s", code, out)
	})
	for _, n := range l.nodes {
		n.kill(syscall.SIGTERM)
		n.config = "vip: {interface: eth0}\n"
		n.start()
	}
	asked.awaitStatus(" has been serving for ")
	l.await("nothing that needs attention", func() error {
		out, code := asked.ha("status", "--check")
		return unless(code == 0 && out == "", "%s", out)
	})
	for _, n := range l.others(asked) {
		n.kill(syscall.SIGKILL)
	}
	asked.awaitStatus("lb: NOBODY SERVES as far as this node can see; ")
}
