package e2e_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// shareSecret writes a secret to a file, and returns the configuration key that refers to it.
func (l *lab) shareSecret(name, secret string) string {
	l.t.Helper()
	path := filepath.Join(l.dir, name)
	must(l.t, os.WriteFile(path, []byte(secret+"\n"), 0o600))
	return ", secret_file: " + path
}

// TestSecret checks that nodes with the same secret form a cluster that fails over. A node with a
// different secret or without one cannot join, and both sides report the reason.
func TestSecret(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	l, p := startVIP(t, slowly, withSecret)
	former := p.awaitOwner(l, "nobody")
	l.node(former).kill(syscall.SIGKILL)
	next := l.node(p.awaitOwner(l, former))
	p.check("kill -9")

	ours := l.node(former).keys["cluster.secret_file"]
	delete(l.node(former).keys, "cluster.secret_file")
	for _, tt := range []struct{ theirs, saysIt, saysUs string }{
		{l.shareSecret("other", "QUJDREVGR0hJSktMTU5PUFFSU1RVVldYWVphYmNkZWY="), "different cluster secret", "different cluster secret"},
		{"", "the peer has a cluster secret, but this node has none", "the peer has no cluster secret, but this node has one"},
	} {
		stranger := l.node(former)
		stranger.cluster = tt.theirs
		stranger.start()
		for n, want := range map[*node]string{
			stranger: next.address + ": " + tt.saysIt,
			next:     stranger.address + ": " + tt.saysUs,
		} {
			l.await("words of "+n.name, func() error {
				out, _ := n.ha("status")
				return unless(strings.Contains(out, want), "no %q in\n%s", want, out)
			})
		}
		stranger.kill(syscall.SIGTERM)
	}
	l.node(former).keys["cluster.secret_file"], l.node(former).cluster = ours, ""
	l.node(former).start()
	l.awaitVoters(next, "d1", "d2", "d3")
	l.awaitLeader()
	p.check("strangers")

	// The agent refuses to start with a secret that other users can read.
	must(t, os.Chmod(filepath.Join(l.dir, "secret"), 0o644))
	out, err := exec.Command(os.Getenv("IPVS_HA_BIN"), "agent", "--check", "--config", next.dir+".yaml").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "mode 0644") {
		t.Errorf("%v: %s", err, out)
	}
}
