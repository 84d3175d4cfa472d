package e2e_test

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestTurns upgrades two of three directors at the same time. "ipvs-ha turn" restarts the second when the
// first can take over again.
func TestTurns(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, threeNodes, slowly)
	l.startAll()
	l.awaitLeader()
	for _, n := range l.nodes {
		l.awaitEligible(n, "")
	}

	type turn struct {
		node *node
		done io.Writer
	}
	upgraded := l.nodes[:2]
	turns, ended := make(chan turn), make(chan error, len(upgraded))
	for _, n := range upgraded {
		cmd := exec.Command(os.Getenv("IPVS_HA_BIN"), "turn", "--wait", "3m", "--config", n.dir+".yaml", "--", "sh", "-c", "echo mine; read done")
		cmd.Stderr = t.Output()
		in, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Process.Kill() })
		go func() {
			if bufio.NewScanner(out).Scan() {
				turns <- turn{n, in}
			}
			ended <- cmd.Wait()
		}()
	}
	for i := range upgraded {
		now := <-turns
		for _, other := range l.others(now.node) {
			seen, err := now.node.sees(other)
			if i == 0 && slices.Contains(upgraded, other) {
				// The other candidate drains itself to ask for the turn, and must then give way.
				l.await("retreat of "+other.name, func() error {
					if err == nil && (seen.Drained || slices.Equal(seen.Obstacles, []string{"drained by the operator"})) { // either may change first
						seen, err = now.node.sees(other)
						return errors.New("it is drained")
					}
					return nil
				})
			}
			if err != nil || !seen.Eligible || seen.Drained {
				t.Errorf("%s has the turn while %s is %s, obstacles %q, %v", now.node.name, other.name, seen.State, seen.Obstacles, err)
			}
		}
		select {
		case second := <-turns:
			t.Fatalf("%s and %s have the turn", now.node.name, second.node.name)
		case <-time.After(3 * time.Second): // time for a second one
		}
		now.node.kill(syscall.SIGTERM)
		now.node.start()
		if _, err := io.WriteString(now.done, "\n"); err != nil {
			t.Fatal(err)
		}
		t.Logf("%s has restarted", now.node.name)
	}
	for range upgraded {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
	for _, n := range l.nodes {
		l.awaitEligible(n, "")
	}
}

// TestTurnOfAReboot kills "ipvs-ha turn" together with its agent. The director returns undrained, unless an operator
// has drained it meanwhile.
func TestTurnOfAReboot(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, threeNodes, slowly)
	n, other := l.nodes[0], l.nodes[1]
	n.start()
	l.await("an answer", func() error { _, err := n.status(); return err })
	l.run(os.Getenv("IPVS_HA_BIN"), "turn", "--config", n.dir+".yaml", "--", "true") // it has not joined yet
	n.kill(syscall.SIGTERM)
	l.startAll()
	l.awaitLeader()
	for _, n := range l.nodes {
		l.awaitEligible(n, "")
	}
	halt := func() {
		cmd := exec.Command(os.Getenv("IPVS_HA_BIN"), "turn", "--config", n.dir+".yaml", "--", "sh", "-c", "echo mine; read never")
		cmd.Stderr = t.Output()
		in, errIn := cmd.StdinPipe()
		out, errOut := cmd.StdoutPipe()
		if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
			t.Fatal(err)
		}
		if !bufio.NewScanner(out).Scan() {
			t.Fatalf("no turn: %v", cmd.Wait())
		}
		n.kill(syscall.SIGTERM)
		_ = cmd.Process.Kill()
		_ = in.Close()
		_ = cmd.Wait()
	}
	halt()
	n.start()
	l.awaitEligible(n, "")

	halt()
	l.await("a drain by the operator", func() error {
		drained := true
		_, err := other.client().Configure(t.Context(), n.name, api.MemberSettings{Drained: &drained})
		return err
	})
	n.start()
	l.await("the end of the turn", func() error {
		if _, err := os.Stat(n.dir + "/turn"); err == nil {
			return errors.New("it is still recorded")
		}
		return nil
	})
	if seen, err := n.sees(n); err != nil || !seen.Drained {
		t.Errorf("the operator's drain has ended: %+v, %v", seen, err)
	}
}
