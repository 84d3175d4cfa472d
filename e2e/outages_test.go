package e2e_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestOutagesLeaveEvents has a program that listens elsewhere, one that is dead on both directors, and a dead owner.
func TestOutagesLeaveEvents(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p := newLab(t, aPair, echoedVIPs, slowly)
	kill := map[*node]func(){}
	for _, n := range p.nodes {
		kill[n] = n.daemon("missed-" + n.name)
		n.config += "track: [{process: missed-" + n.name + "}]\n"
		must(t, netlab.Enter(n.ns, func() error {
			socket, err := net.Listen("tcp", "127.0.0.1:2")
			if err == nil {
				t.Cleanup(func() { socket.Close() })
			}
			return err
		}))
	}
	a, b := p.startWatched()
	b.awaitStatus("a program listens on 127.0.0.1:2, but not on the VIP")
	b.awaitCheck()
	restart := func(n *node) {
		must(t, os.Remove(filepath.Join(p.dir, "missed-"+n.name)))
		n.daemon("missed-" + n.name)
	}

	kill[b]()
	p.awaitEligible(b, "no process")
	kill[a]()
	b.awaitEvent(a.name, api.EventOutage, "no process missed-"+a.name)
	dead := time.Now()
	restart(a)
	b.awaitOutageAround(dead)
	restart(b)
	p.awaitEligible(b, "")

	a, b = p.awaitCalm()
	a.kill(syscall.SIGKILL)
	b.awaitOutageAround(b.awaitEvent(b.name, "active", a.name+" stopped answering").Time.Add(-100 * time.Millisecond))
	b.says(0, "no process missed-", "events", "--since", "1h")

	// A lone director that stalls stays the owner, but its fence shuts.
	must(t, b.cmd.Process.Signal(syscall.SIGSTOP))
	p.await("shut fence", func() error {
		conn, err := netlab.Dial(p.prefix+"c1", net.Dialer{Timeout: 2 * time.Second}, pairVIP+":7")
		if err == nil {
			conn.Close()
		}
		return unless(os.IsTimeout(err), "%v", err)
	})
	must(t, b.cmd.Process.Signal(syscall.SIGCONT))
	b.awaitAnswer(0, "the process was stopped", "outages")

	// The dead director's part of the history outlives its membership, and the survivor's agent.
	b.awaitAnswer(0, "", "recover", "--dead", a.name, "--yes")
	b.kill(syscall.SIGTERM)
	b.start()
	for _, cause := range []string{"no process missed-", a.name + " stopped answering", b.name + ": shut down"} {
		b.awaitAnswer(0, cause, "outages", "--since", "1h")
	}
	b.says(0, "started", "events", "--node", a.name)
	t.Log(b.mustHA("outages"))
}

// TestOutageOfALostPrimary promotes the replica that has not won the election, so that it gets the VIP by a handover.
func TestOutageOfALostPrimary(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	c := newLab(t, threeNodes, owning(vipsOnly), slowly)
	for _, n := range c.nodes {
		n.config += fmt.Sprintf("track: [{file: %s.primary, primary: true}]\n", n.dir)
	}
	lost, promoted, leader := c.nodes[0], c.nodes[1], c.nodes[2]
	lost.mark("primary", true)
	c.startAll()
	c.awaitLeader()
	lost.awaitAnswer(0, "", "apply", "-f", c.tableFile())
	lost.awaitAnswer(0, "", "status", "--check")
	time.Sleep(22 * time.Second) // two rounds of copying events; nothing shows a copy while its node runs

	lost.kill(syscall.SIGKILL)
	down := time.Now()
	c.await("a replica that follows the other, and misses the primary", func() error {
		s, err := promoted.status()
		if s.Leader == promoted.name {
			promoted, leader = leader, promoted
			return unless(false, "%s leads", leader.name)
		}
		missed := func(n api.NodeStatus) bool { return n.AbsentSeconds > 1 }
		return unless(err == nil && s.Leader == leader.name && slices.ContainsFunc(s.Nodes, missed), "%+v, %v", s, err)
	})
	promoted.mark("primary", true)
	promoted.awaitOutageAround(down)
	t.Log(promoted.mustHA("events"))
}

// awaitOutageAround waits for the end of an outage that includes a time.
func (n *node) awaitOutageAround(at time.Time) {
	n.lab.t.Helper()
	n.lab.await("the end of the outage", func() error {
		events, err := n.events()
		for _, e := range events.Events {
			if e.Kind == api.EventOutageEnded && e.Since.Before(at) && e.Time.After(at) {
				return nil
			}
		}
		return unless(false, "%+v, %v", events, err)
	})
}
