package e2e_test

import (
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestJudgementOfAPair checks the first line and the exit status through planned work, a drained peer with the wrong
// secret, a recovery, and a dead program.
func TestJudgementOfAPair(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p := newLab(t, aPair, echoedVIPs, slowly)
	kill := map[*node]func(){}
	for _, n := range p.nodes {
		kill[n] = n.daemon("judged-" + n.name)
		n.config += "track: [{process: judged-" + n.name + "}]\n"
	}
	a, b := p.startWatched()
	a.awaitCheck()

	b.awaitAnswer(0, "", "drain", a.name)
	b.awaitStatus("took over from " + a.name + ": ")
	b.awaitAnswer(0, "", "undrain", a.name)
	b.awaitStatus(" ago: took over from " + a.name + ": ")

	b.awaitAnswer(0, "", "drain", a.name)
	a.kill(syscall.SIGTERM)
	b.awaitStatus("note: " + b.name + " serves alone")
	b.awaitCheck()
	a.cluster += p.shareSecret("other", "QUJDREVGR0hJSktMTU5PUFFSU1RVVldYWVphYmNkZWY=")
	a.start()
	b.awaitAnswer(1, a.name+" runs but is rejected", "status", "--check")

	a.kill(syscall.SIGKILL)
	b.awaitAnswer(0, "", "recover", "--dead", a.name, "--yes")
	b.awaitAnswer(1, "the pair has only one director left", "status", "--check")

	kill[b]()
	b.awaitAnswer(1, "lb: NOBODY SERVES: "+b.name+" has the VIPs, but no process judged-"+b.name+" runs", "status", "--check")
}
