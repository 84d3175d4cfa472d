package e2e_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// snapshotDisk copies the data directory as a snapshot of its disk would, and returns the function that puts it back.
func (n *node) snapshotDisk() (setBack func()) {
	t, saved := n.lab.t, n.lab.t.TempDir()
	must(t, n.cmd.Process.Signal(syscall.SIGSTOP))
	must(t, os.CopyFS(saved, os.DirFS(n.dir)))
	must(t, n.cmd.Process.Signal(syscall.SIGCONT))

	return func() {
		n.wipe()
		must(t, os.CopyFS(n.dir, os.DirFS(saved)))
	}
}

// logged returns the node's log.
func (n *node) logged() string { return fileText(n.lab.t, n.dir+".log") }

// advised returns the arguments of the first recover command in text.
func advised(t testing.TB, text string) []string {
	t.Helper()
	found := regexp.MustCompile(`ipvs-ha (recover [^;]*--yes)`).FindStringSubmatch(strings.Join(strings.Fields(text), " "))
	if found == nil {
		t.Fatalf("no command to recover in:\n%s", text)
	}
	return strings.Fields(found[1])
}

func TestPairHealsADiskThatWasSetBack(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p, a, b := startPair(t)
	setBack := b.snapshotDisk()
	p.addVIP(a, "10.9.0.101")
	p.awaitPeerOf(a)
	b.kill(syscall.SIGKILL)
	setBack()
	b.start()
	p.awaitPeerOf(a)
	p.loseForGood(a, b)
	b.replies("get", 0, "10.9.0.101")

	// Now the former owner is damaged, and both give advice that leads to a pair.
	must(t, os.Truncate(filepath.Join(a.dir, "node.json"), 0))
	a.start()
	if a.awaitExit() == nil {
		t.Fatal("a damaged director runs")
	}
	b.awaitWords("status", a.name+" cannot start")
	out, _ := b.ha("status")
	if strings.Contains(out, "start the agent") {
		t.Errorf("the owner advises to start an agent that cannot start:\n%s", out)
	}
	b.mustHA(advised(t, a.logged())...)
	a.wipe()
	a.start()
	p.awaitPeerOf(b)
	p.loseForGood(b, a)
	p.checkOneOwner(time.Time{}, time.Now())
}

func TestSurvivorAmongReinstalledHosts(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, threeNodes, withVIPs, withoutServices)
	l.startAll()
	survivor := l.awaitLeader()
	l.addVIP(survivor, "10.9.0.100")
	l.addVIP(survivor, "10.9.0.101")
	revision := regexp.MustCompile(`table: (revision \d+)`).FindStringSubmatch(survivor.mustHA("status"))[1]
	for _, n := range l.nodes {
		n.kill(syscall.SIGKILL)
	}

	// Alone, it has the table too, but a backup could be old.
	survivor.start()
	survivor.awaitWords("status", "table: "+revision+",")
	survivor.replies("get --stale", 0, "10.9.0.101")
	backup := filepath.Join(t.TempDir(), "lb.backup")
	survivor.replies("backup "+backup, 1, "no leader")

	empty := l.others(survivor)
	for _, n := range empty {
		n.wipe()
		n.start()
	}
	says := empty[0].name + ", " + empty[1].name + " were reinstalled; " + survivor.name + " still has the table, at " + revision
	survivor.awaitWords("status", says)
	empty[0].awaitWords("status", "run on "+survivor.name+": ")
	l.await("the advice in the log", func() error {
		return unless(strings.Contains(survivor.logged(), "still has the table, at "+revision), "%s", survivor.logged())
	})
	if found := survivor.consult(0).end().String(); !strings.Contains(found, "still has the table, at "+revision) || advised(t, found) == nil {
		t.Errorf("doctor: %s", found)
	}
	survivor.replies("get --stale", 0, "this may be old")
	survivor.replies("backup "+backup, 0, revision)

	command := advised(t, survivor.mustHA("status"))
	survivor.kill(syscall.SIGTERM)
	if out, err := exec.Command(os.Getenv("IPVS_HA_BIN"), command...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", command, err, out)
	}
	survivor.start()
	l.awaitVoters(survivor, "d1", "d2", "d3")
	empty[0].replies("get", 0, "10.9.0.101")

	empty[0].mustHA("vip", "delete", "10.9.0.101")
	empty[0].mustHA("restore", backup, "--yes")
	empty[1].replies("get", 0, "10.9.0.101")
}
