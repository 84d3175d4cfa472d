package e2e_test

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const smallTable = `
services:
  - service: tcp://10.9.0.100:80
    scheduler: wrr
    destinations:
      - {address: "10.9.0.21:80", forward: droute, weight: 1}
      - {address: "10.9.0.22:80", forward: droute, weight: 2}
`

const smallTableSaved = `-A -t 10.9.0.100:80 -s wrr
-a -t 10.9.0.100:80 -r 10.9.0.21:80 -g -w 1
-a -t 10.9.0.100:80 -r 10.9.0.22:80 -g -w 2
`

func TestDemo(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.First)
	selfChecking(t, "./demo")
}

// TestLifecycle takes three directors from their start through two failovers to a dead real server.
func TestLifecycle(t *testing.T) {
	// In make test-all, TestDemo, TestHeldConnections, TestWarmStandby and TestHealthChecks have its steps.
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	selfChecking(t, "testdata/lifecycle")
}

func TestLifecycleWithAWitness(t *testing.T) {
	// In make test-all, TestTwoDirectorsAndAWitness covers what TestLifecycle lacks.
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	selfChecking(t, "testdata/lifecycle", "witness")
}

// selfChecking runs a script that fails if one of its steps has a wrong result.
func selfChecking(t *testing.T, script string, args ...string) {
	out, err := exec.Command(script, args...).CombinedOutput()
	t.Logf("%s", out)
	must(t, err)
}

func TestTwoDirectorsAndAWitness(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	t.Parallel()
	l := newLab(t, named("d1", "d2", "w1"), slowly)
	l.startAll()
	leader := l.awaitRoles() // an elected witness transfers leadership to a director
	standby := l.node("d1")
	if leader == standby {
		standby = l.node("d2")
	}
	l.node("w1").mustApply(smallTable, "apply", "-f", "-")
	leader.awaitKernel(smallTableSaved)
	standby.awaitKernel(smallTableSaved)
	if got := l.node("w1").ipvsadm("-Sn"); got != "" {
		t.Errorf("the witness's kernel has a table:\n%s", got)
	}

	leader.kill(syscall.SIGKILL)
	l.await("new leader", func() error {
		s, err := standby.status()
		return unless(err == nil && s.Leader == standby.name, "status %+v, %v", s, err)
	})
	standby.awaitDaemons("master")
	standby.awaitAbsenceOf(leader)
	standby.mustHA("destination", "set", "tcp://10.9.0.100:80", "10.9.0.22:80", "--weight", "5")
	changed := strings.Replace(smallTableSaved, "-w 2", "-w 5", 1)
	standby.awaitKernel(changed)

	leader.start()
	leader.awaitKernel(changed)
	leader.awaitDaemons("backup")
	l.awaitRoles()
}

func TestWitnessNeedsNoRoot(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, named("d1", "d2", "w1"))
	w := l.node("w1")
	w.uid = 65534
	l.startAll()
	l.await("leader that is a director", func() error {
		leader := l.awaitLeader()
		return unless(leader.name != "w1", "the witness leads")
	})
	w.mustHA("members")
}

func TestAllStartAtOnce(t *testing.T) {
	// In make test-all, cluster.TestBootstrapsOneCluster and the start of every lab cover this.
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	for round := range max(runs(t), 2) {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			l := newLab(t, threeNodes)
			l.startAll()
			l.awaitLeader()
			for _, n := range l.nodes {
				s, err := n.status()
				if err != nil || len(s.Nodes) != 3 {
					t.Errorf("%s sees %d nodes, want 3 (%v): %+v", n.name, len(s.Nodes), err, s)
				}
			}
			l.awaitRoles()
		})
	}
}

// TestFourStartAtOnce starts one more node than the cluster expects.
func TestFourStartAtOnce(t *testing.T) {
	// In make test-all, cluster.TestBootstrapsOneCluster covers this.
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	t.Parallel()
	l := newLab(t, named("d1", "d2", "d3", "d4"))
	l.startAll()
	l.awaitLeader()
	l.await("four voters", func() error {
		s, err := l.nodes[0].status()
		if err != nil {
			return err
		}
		voters := 0
		for _, n := range s.Nodes {
			if n.Voter {
				voters++
			}
		}
		return unless(voters == 4 && len(s.Nodes) == 4, "%d voters of %d nodes", voters, len(s.Nodes))
	})
	l.nodes[3].mustApply(smallTable, "apply", "-f", "-")
	for _, n := range l.nodes {
		n.awaitKernel(smallTableSaved)
	}
}

func TestTransfer(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	t.Parallel()
	l := newLab(t, threeNodes, slowly)
	l.startAll()
	leader := l.awaitLeader()
	target := l.others(leader)[0]
	l.others(leader)[1].mustHA("transfer", target.name, "--timeout", "1m")
	l.await("leadership of "+target.name, func() error {
		got := l.awaitLeader()
		return unless(got == target, "%s leads", got.name)
	})
	l.awaitRoles()
	if out, code := target.ha("transfer", "nobody"); code != 1 || !strings.Contains(out, "nobody") {
		t.Errorf("transfer to an unknown node: exit %d, %s", code, out)
	}
}

// TestRestartDoesNotRollBack stops a node, changes the table, and starts the node without a
// connection to the others. Its kernel must keep its table.
func TestRestartDoesNotRollBack(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	t.Parallel()
	l, leader := startSmall(t)
	n := l.others(leader)[0]
	n.awaitKernel(smallTableSaved)
	if out, code := n.ha("get", "--stale", "-o", "ipvsadm"); code != 0 || !strings.Contains(out, smallTableSaved) {
		t.Errorf("get --stale: exit %d: %s", code, out)
	}
	n.kill(syscall.SIGTERM)
	if got := n.ipvsadm("-Sn"); got != smallTableSaved {
		t.Fatalf("stopping the agent changed the kernel:\n%s", got)
	}
	n.ipvsadm("-e", "-t", "10.9.0.100:80", "-r", "10.9.0.22:80", "-g", "-w", "7")
	byHand := strings.Replace(smallTableSaved, "-w 2", "-w 7", 1)
	l.net().Cable(n.ns, false)
	n.start()
	l.await("word that it waits for a leader", func() error {
		s, err := n.status()
		if err != nil {
			return err
		}
		for _, node := range s.Nodes {
			for _, e := range node.Errors {
				if node.Name == n.name && strings.Contains(e.Message, "waiting for a leader") {
					return nil
				}
			}
		}
		return fmt.Errorf("%+v", s)
	})
	if out, code := n.ha("get", "--stale"); code != 0 || !strings.Contains(out, "10.9.0.100:80") || !strings.Contains(out, "this may be old") {
		t.Errorf("get --stale before it has caught up: exit %d, not its own table with a warning: %s", code, out)
	}
	if out, code := n.ha("get", "--timeout", "3s"); code != 1 {
		t.Errorf("get without a leader: exit %d: %s", code, out)
	}
	if got := n.ipvsadm("-Sn"); got != byHand {
		t.Errorf("a node that hears nobody wrote to its kernel:\n%s", got)
	}
	l.net().Cable(n.ns, true)
	n.awaitKernel(smallTableSaved)
}

// startSmall starts three nodes, and applies smallTable on their leader.
func startSmall(t *testing.T) (l *lab, leader *node) {
	t.Helper()
	l = newLab(t, threeNodes)
	l.startAll()
	leader = l.awaitLeader()
	leader.mustApply(smallTable, "apply", "-f", "-")
	return l, leader
}
