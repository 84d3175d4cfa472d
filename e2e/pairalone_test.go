package e2e_test

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// A node that boots alone cannot know which entries of its log are committed.
func TestPairBootsAloneWithTheLastChange(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	p := newLab(t, aPair, onlyVIPs(pairVIP), echoing)
	p.start()
	a := p.awaitLeader()
	b := p.others(a)[0]
	const added = "10.9.0.101"
	a.mustHA("token", "create", "reader", "--role", "read", "--address", "10.9.0.11:7402")
	p.vips = append(p.vips, added)
	a.mustApply(tableOfVIPs(p.vips...), "apply", "-f", "-", "--wait", "none", "--confirm", "5s", "-m", "the last change")
	p.killAll()
	overdue := time.After(5 * time.Second)

	for _, n := range []*node{b, a} {
		other := p.others(n)[0]
		n.start()
		p.awaitClients(p.near, p.far)
		note := "note: " + n.name + " serves alone"
		n.awaitAnswer(0, note, "get")
		for _, read := range []struct{ command, want string }{
			{"get", added},
			{"get --stale", added},
			{"history", "the last change"},
			{"token list", "reader"},
			{"service list -o json", `"alone": "` + n.name + `"`},
			{"plan -o json -f " + p.tableFile(), `"alone": "` + n.name + `"`},
			{"backup " + filepath.Join(t.TempDir(), "backup"), ""},
		} {
			if out, status := n.ha(strings.Fields(read.command)...); status != 0 || !strings.Contains(out, read.want) || !strings.Contains(out, note) {
				t.Errorf("%s on %s: exit %d, want %q and the note\n%s", read.command, n.name, status, read.want, out)
			}
		}
		for _, change := range []string{"apply -f " + p.tableFile(), "confirm", "rollback", "token revoke reader", "members remove " + other.name} {
			if out, status := n.ha(strings.Fields(change)...); status != 1 || !strings.Contains(out, "ipvs-ha recover --dead "+other.name) {
				t.Errorf("%s on %s: exit %d, want a refusal with the way out\n%s", change, n.name, status, out)
			}
		}
		if n == b {
			n.kill(syscall.SIGKILL)
		}
	}

	<-overdue
	a.awaitAnswer(0, added, "get")
	b.start() // the rollback has waited for it, and the refused changes had no effect
	a.awaitAnswer(0, "was not confirmed", "history")
	p.await("a read without the note", func() error {
		out, status := b.ha("get")
		return unless(status == 0 && !strings.Contains(out, "alone") && !strings.Contains(out, added), "%s", out)
	})
	b.awaitAnswer(0, "reader", "token", "list")
}
