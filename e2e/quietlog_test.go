package e2e_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

var (
	libraryLine = regexp.MustCompile(`.*(raft|memberlist): .*`)
	alarming    = regexp.MustCompile(`.*level=(WARN|ERROR).*`)
)

// TestRoutineLogsNoWarning makes planned moves and restarts, and then crashes a node.
func TestRoutineLogsNoWarning(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	for name, nodes := range map[string]option{"pair": aPair, "changes alone": allOf{aPair, changesAlone}, "three": threeNodes} {
		t.Run(name, func(t *testing.T) {
			alongside(t)
			l := newLab(t, nodes, onlyVIPs(pairVIP), withSecret)
			l.nodes[0].join = "10.9.0.11, 10.9.0.12, 10.9.0.13" // in a pair, the last one is dead
			l.start()
			l.nodes[0].awaitAnswer(0, "", "vip", "add", "10.9.0.120", "--group", "web", "--one-owner")
			l.awaitOwners("web")
			standby := func() *node { return l.others(l.awaitLeader())[0] }
			l.checkQuiet("a move", func() { l.awaitLeader().awaitAnswer(0, "", "transfer") })
			l.checkQuiet("a restart of the owner", func() { l.restartAsPlanned(l.awaitLeader()) })
			l.checkQuiet("a restart of a standby", func() { l.restartAsPlanned(standby()) })
			var n *node
			var logged func() string
			l.checkQuiet("a drain and a restart", func() {
				n, logged = l.awaitLeader(), l.logsFromNow()
				n.awaitAnswer(0, "", "drain", n.name)
				l.restartAsPlanned(n)
				n.awaitAnswer(0, "", "undrain", n.name)
			})

			n.kill(syscall.SIGKILL)
			l.await("warning about the crash", func() error {
				return unless(strings.Contains(logged(), `level=WARN msg="a member does not answer"`), "got:\n%s", logged())
			})
		})
	}
}

// restartAsPlanned stops and starts the agent as in a reboot, and lets the others notice.
func (l *lab) restartAsPlanned(n *node) {
	n.kill(syscall.SIGTERM)
	l.runIn(n.ns, n.binary(), "release", "--config", n.dir+".yaml")
	l.net().Cable(n.ns, false)
	for _, other := range l.others(n) {
		other.awaitAbsenceOf(n)
		if other.isHalf() {
			other.awaitWords("status", "alone")
		}
	}
	l.net().Cable(n.ns, true)
	n.start()
}

// checkQuiet fails if step warns every time. It may do so now and then: a stalled machine deserves a warning.
func (l *lab) checkQuiet(name string, step func()) {
	l.t.Helper()
	for range 5 {
		logged := l.logsFromNow()
		step()
		l.awaitOwners("default", "web")
		for _, n := range l.nodes {
			n.awaitAnswer(0, "", "status", "--check")
			l.await("answers of all members on "+n.name, func() error {
				members, err := n.client().Members(l.t.Context())
				return unless(err == nil && !slices.ContainsFunc(members, func(m api.Member) bool { return !m.Reachable }), "%v, %v", members, err)
			})
		}
		if line := libraryLine.FindString(logged()); line != "" {
			l.t.Fatalf("%s has logged: %s", name, line)
		}
		warnings := alarming.FindAllString(logged(), -1)
		if warnings == nil {
			return
		}
		l.t.Logf("%s has logged:\n%s", name, strings.Join(warnings, "\n"))
	}
	l.t.Errorf("%s always warns", name)
}

// logsFromNow returns a function that returns what all nodes have logged since this call.
func (l *lab) logsFromNow() func() string {
	read := func(n *node) string {
		text, err := os.ReadFile(n.dir + ".log")
		must(l.t, err)
		return string(text)
	}
	old := map[*node]int{}
	for _, n := range l.nodes {
		old[n] = len(read(n))
	}
	return func() (text string) {
		for _, n := range l.nodes {
			text += n.name + ":\n" + read(n)[old[n]:]
		}
		return text
	}
}
