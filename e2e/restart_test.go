package e2e_test

import (
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// mustTurn fails the test unless turn on the node's host runs its command, or else is refused with these words.
func (n *node) mustTurn(refusal string, flags ...string) {
	n.lab.t.Helper()
	args := append([]string{"netns", "exec", n.ns, os.Getenv("IPVS_HA_BIN"), "turn", "--wait", "2m", "--config", n.dir + ".yaml"}, flags...)
	out, err := exec.Command("ip", append(args, "--", "true")...).CombinedOutput()
	if (err == nil) != (refusal == "") || !strings.Contains(string(out), refusal) {
		n.lab.fail("turn on %s: %v, want %q:\n%s", n.name, err, refusal, out)
	}
}

// TestWhatARestartNeeds upgrades two directors and a witness that share a lack, and replaces their secret on the way.
func TestWhatARestartNeeds(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	old := released(t, newest)
	alongside(t)
	l := newLab(t, withDirectors(2), onlyVIPs("10.9.0.100"), vipLink, withSecret, slowly, withProgram(old))
	d1, d2, witness := l.nodes[0], l.nodes[1], l.nodes[2]
	a, b := strings.Repeat("a", secret.MinLength), strings.Repeat("b", secret.MinLength)
	l.shareSecret("secret", a)
	l.startAll()
	l.mustTake(tableOfVIPs(l.vips...))
	d1.awaitCheck()
	restart := func(n *node) {
		n.mustTurn("")
		n.kill(syscall.SIGTERM)
		n.program = ""
		n.start()
	}

	// The agents of the previous release tell no fingerprints.
	for _, skipping := range []string{b, b + "\n" + a} {
		l.shareSecret("secret", skipping)
		d1.mustTurn("would reject each other")
	}
	witness.mustTurn("would reject each other")
	witness.mustTurn("", "--force")

	l.shareSecret("secret", a+"\n"+b)
	for _, n := range []*node{d1, d2} {
		l.runIn(n.ns, "ip", "link", "set", "eth1", "arp", "off")
	}
	for _, n := range []*node{d1, d2} {
		l.awaitEligible(n, "cannot announce it")
	}
	restart(d1)
	restart(d2)
	restart(witness)
	for _, n := range []*node{d1, d2} {
		l.runIn(n.ns, "ip", "link", "set", "eth1", "arp", "on")
	}
	d1.awaitCheck()
	d1.awaitWords("status", "secret of d1, d2, "+witness.name+": ")

	l.shareSecret("secret", b+"\n"+a)
	witness.says(0, "not in effect until the agent restarts: cluster.secret_file", "reload")
	d1.awaitWords("status", "cluster.secret_file differs")
	l.shareSecret("secret", b)
	d1.mustTurn("would reject each other")

	must(t, os.Chmod(l.dir+"/secret", 0o644))
	d1.awaitAnswer(1, witness.name+": a restart would fail", "status", "--check")
	witness.consult(0).finds(1, "*restart-fails*gives all users access")
	must(t, os.Chmod(l.dir+"/secret", 0o600))
	l.shareSecret("secret", a+"\n"+b)
	d1.awaitCheck()
}

// TestListenersBindLater starts an agent while another program has all its ports but the cluster's TCP port.
func TestListenersBindLater(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	l := newLab(t, threeNodes, withSecret, slowly)
	n := l.nodes[0]
	n.keys["api.listen"], n.keys["api.metrics"] = n.address+":7402", n.address+":7403"

	var taken []io.Closer
	must(t, netlab.Enter(n.ns, func() error {
		udp, err := net.ListenPacket("udp", n.address+":7400")
		taken = append(taken, udp)
		for _, port := range []string{":7401", ":7402", ":7403"} {
			tcp, failed := net.Listen("tcp", n.address+port)
			taken, err = append(taken, tcp), errors.Join(err, failed)
		}
		return err
	}))
	l.startAll()
	for _, key := range []string{"cluster.port", "cluster.gossip_port", "api.listen", "api.metrics"} {
		l.nodes[1].awaitAnswer(1, n.name+": "+key+": ", "status", "--check")
	}

	for _, socket := range taken {
		must(t, socket.Close())
	}
	l.nodes[1].awaitCheck()
	if out := l.runIn(n.ns, "ss", "-Hlntup"); strings.Count(out, n.address+":740") != 6 {
		t.Errorf("the agent listens on:\n%s", out)
	}

	answer, err := n.get("/metrics")
	must(t, err)
	defer answer.Body.Close()
	if page, err := io.ReadAll(answer.Body); !regexp.MustCompile(`\nipvs_ha_disk_free_bytes{.*} [1-9]`).Match(page) {
		t.Errorf("the metrics lack the free bytes: %v\n%s", err, page)
	}
}
