package e2e_test

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// reloadWithNone adds secret_file: none to the configuration of a running agent.
func (n *node) reloadWithNone() {
	n.lab.t.Helper()
	n.keyless = false
	n.configure()
	if out := n.mustHA("reload"); !strings.Contains(out, "cluster.secret_file") || strings.Contains(out, "restart") {
		n.lab.t.Errorf("reload on %s: %s", n.name, out)
	}
}

// TestNoClusterIsOpenByOmission: nodes without cluster.secret_file form no cluster, not even with the help of others.
func TestNoClusterIsOpenByOmission(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	for _, f := range []formation{threeNodes, aPair} {
		t.Run(string(f), func(t *testing.T) {
			alongside(t)
			l := newLab(t, f, echoedVIPs, slowly)
			for _, n := range l.nodes {
				n.keyless = true
			}
			l.startAll()

			last := l.nodes[len(l.nodes)-1]
			for _, n := range l.others(last) {
				n.awaitWords("status", "this node forms no new one: cluster.secret_file is missing")
				n.reloadWithNone()
			}
			l.nodes[0].awaitWords("status", "waiting to bootstrap: "+last.name+" forms no new cluster: cluster.secret_file is missing")

			last.reloadWithNone()
			l.awaitLeader()
		})
	}
}

// TestAnOpenClusterGoesOn upgrades a cluster of the previous release that has no cluster.secret_file.
func TestAnOpenClusterGoesOn(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	old := released(t, newest)
	for _, f := range []formation{threeNodes, aPair} {
		t.Run(string(f), func(t *testing.T) {
			alongside(t)
			l := newLab(t, f, echoedVIPs, slowly, withProgram(old))
			l.startAll()
			l.mustTake(tableOfVIPs(l.vips...))
			first, last := l.nodes[0], l.nodes[len(l.nodes)-1]

			for _, n := range l.nodes {
				first.awaitCheck()
				n.kill(syscall.SIGTERM)
				n.program, n.keyless = "", true
				n.start()
			}
			const lacking = "cluster.secret_file is missing on "
			l.awaitWhole()
			first.awaitAnswer(1, lacking, "status", "--check")
			l.runIn(first.ns, first.binary(), "turn", "--config", first.dir+".yaml", "--", "true")

			// A host is replaced with a copy of its configuration.
			last.kill(syscall.SIGKILL)
			if f == aPair {
				l.awaitServing(first)
				first.awaitSuccess("recover", "--yes", "--dead", last.name)
			} else {
				first.awaitSuccess("members", "remove", last.name)
			}
			last.wipe()
			last.start()
			l.awaitWhole()

			for _, n := range l.others(last) {
				n.reloadWithNone()
			}
			first.awaitAnswer(1, lacking+last.name, "status", "--check")
			last.reloadWithNone()
			first.awaitCheck()
		})
	}
}

func TestDevListensOnNoPort(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	l := newLab(t, threeNodes, echoedVIPs)
	n := l.nodes[0]
	before := l.runIn(n.ns, "ss", "-Hlntu")

	n.cmd, n.socket = exec.Command(n.binary(), "agent", "--dev"), l.dir+"/ipvs-ha-dev/api.sock"
	n.cmd.Env = append(os.Environ(), "TMPDIR="+l.dir)
	n.runLogged()
	n.awaitSuccess("service", "add", "tcp://10.9.0.100:80")

	if after := l.runIn(n.ns, "ss", "-Hlntu"); after != before {
		t.Errorf("the host listens on\n%s\nand before on\n%s", after, before)
	}
}
