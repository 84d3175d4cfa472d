package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestHostNames sets up a pair by name. At first, neither host can resolve the other.
func TestHostNames(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, named("d1", "d2"), dualStack)
	write := func(path, text string) { // in place, because the file is mounted
		must(t, os.WriteFile(path, []byte(text), 0o644))
	}
	// command returns ipvs-ha with the node's own /etc/hosts.
	command := func(n *node, args ...string) *exec.Cmd {
		return exec.Command("unshare", append([]string{"--mount", "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, n.dir + ".hosts", os.Getenv("IPVS_HA_BIN")}, args...)...)
	}
	config := func(n *node) string { return n.dir + ".etc/config.yaml" }
	run := func(n *node, args ...string) string {
		t.Helper()
		return l.runIn(n.ns, "unshare", command(n, append(args, "--config", config(n))...).Args[1:]...)
	}

	write(l.dir+"/secret", "a-secret-of-the-operator's-own-$HOME\n")
	for i, n := range l.nodes {
		write(n.dir+".hosts", "127.0.1.1 "+n.name+"\n")
		out := run(n, "setup", "--pair", "--join", "d1,d2", "--cluster", "lb", "--node", n.name, "--secret-file", l.dir+"/secret")
		if !strings.Contains(out, "warning: "+l.nodes[1-i].name+" does not resolve") || !strings.Contains(out, n.name+" at "+n.address) {
			t.Errorf("setup on %s:\n%s", n.name, out)
		}
		write(config(n), l.run("cat", config(n))+fmt.Sprintf("data_dir: %s\napi: {socket: %s}\n", n.dir, n.socket))
		n.cmd = command(n, "agent", "--config", config(n))
		n.runLogged()
	}
	d1 := l.nodes[0]
	d1.awaitWords("status", "cluster.join: d2 does not resolve")
	if out := run(d1, "members", "add"); !strings.Contains(out, "ipvs-ha setup --pair --join d1,d2 --cluster lb --secret-checksum ") {
		t.Errorf("members add, before the cluster exists:\n%s", out)
	}

	var report []byte
	_ = netlab.Enter(d1.ns, func() (err error) { // it exits with status 1
		report, err = command(d1, "doctor", "--config", config(d1)).CombinedOutput()
		return err
	})
	if out := string(report); !strings.Contains(out, "d2 does not resolve") || strings.Contains(out, "127.0.1.1") {
		t.Errorf("doctor:\n%s", out)
	}

	write(d1.dir+".hosts", "127.0.1.1 d1\n2001:db8::12 d2\n10.9.0.12 d2\n")
	l.awaitLeader()
	for _, n := range l.nodes {
		l.await("a whole pair", n.paired)
	}
	if out := run(d1, "members", "add"); !strings.Contains(out, "--join 10.9.0.11,10.9.0.12 ") {
		t.Errorf("members add:\n%s", out)
	}
}
