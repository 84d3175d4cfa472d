package e2e_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// addUnprivileged adds a node whose network belongs to a user namespace, in which the agent is root.
func (l *lab) addUnprivileged(name, address string) *node {
	l.t.Helper()
	ids := []syscall.SysProcIDMap{{Size: 65536}}
	first := exec.Command("sleep", "3600")
	first.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET, UidMappings: ids, GidMappings: ids, GidMappingsEnableSetgroups: true}
	must(l.t, first.Start())
	l.t.Cleanup(func() { _, _ = first.Process.Kill(), first.Wait() })
	n := l.newNode(name, address, l.prefix+name)
	l.run("ip", "netns", "attach", n.ns, fmt.Sprint(first.Process.Pid))
	l.t.Cleanup(func() { _ = exec.Command("ip", "netns", "del", n.ns).Run() })
	l.runIn(n.ns, "ip", "link", "set", "lo", "up")
	l.link(l.bridge, n.ns, "eth0", address+"/24")
	script := fmt.Sprintf("#!/bin/sh\nexec nsenter -t %d -U -n %s \"$@\"\n", first.Process.Pid, n.binary())
	n.program = n.dir + ".sh"
	must(l.t, os.WriteFile(n.program, []byte(script), 0o755))
	l.nodes = append(l.nodes, n)
	return n
}

// TestUnprivilegedContainers runs a pair on a kernel that has IPVS, but denies it to the agents.
func TestUnprivilegedContainers(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	l := newLab(t, withoutServices)
	for i, name := range []string{"d1", "d2"} {
		n := l.addUnprivileged(name, fmt.Sprintf("10.9.0.%d", 11+i))
		n.makeHalf()
		n.cluster += unhurried
		l.serve(n.ns)
	}
	client := l.prefix + "c"
	l.host(client, "10.9.0.51")
	l.startAll()
	d1 := l.nodes[0]
	inside := func(n *node, args ...string) {
		t.Helper()
		t.Log(args, l.run(n.program, args...))
	}
	awaitStatus := func(exit int, says string) {
		t.Helper()
		l.await("status with "+says, func() error {
			out, code := d1.ha("status", "--check")
			if code != exit || !strings.Contains(out, says) {
				return errors.New(out)
			}
			t.Log(out)
			return nil
		})
	}

	l.awaitLeader().mustHA("vip", "add", pairVIP)
	awaitStatus(0, "")
	leader := l.awaitLeader()
	next := l.others(leader)[0]
	leader.mustHA("transfer", next.name)
	l.runIn(client, "ping", "-c", "1", "-w", "30", pairVIP)
	awaitStatus(0, "")
	inside(next, "turn", "--config", next.dir+".yaml", "--", "true")
	awaitStatus(0, "")
	inside(d1, "doctor", "--config", d1.dir+".yaml")
	for _, args := range [][]string{{"status"}, {"status", "sync", "--check"}, {"reconcile"}, {"why", "10.9.0.51", "tcp://" + pairVIP + ":80"}} {
		t.Log(d1.mustHA(args...))
	}

	if out, code := d1.ha("service", "add", "tcp://"+pairVIP+":80", "--server", "10.9.0.21"); code != 4 || !strings.Contains(out, "user namespace") {
		t.Errorf("service add: exit %d: %s", code, out)
	}
	awaitStatus(1, "unprivileged container")
	t.Log(d1.mustHA("status"))
	l.runIn(client, "ping", "-c", "1", "-w", "30", pairVIP)
	d1.mustHA("rollback", "--allow-deletes", "1")
	awaitStatus(0, "")

	for _, n := range l.nodes {
		n.kill(syscall.SIGTERM)
		inside(n, "release", "--all", "--config", n.dir+".yaml")
	}
}
