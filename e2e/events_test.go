package e2e_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// events returns the events that the node reports.
func (n *node) events(args ...string) (api.Events, error) {
	out, code := n.ha(append([]string{"events", "-o", "json"}, args...)...)
	if code != 0 {
		return api.Events{}, errors.New(out)
	}
	var events api.Events
	err := json.Unmarshal([]byte(out), &events)
	return events, err
}

// awaitEvent waits until n reports an event of the given kind on a node, whose cause contains the
// given words. It returns the newest one.
func (n *node) awaitEvent(on, kind, words string) (found api.Event) {
	n.lab.t.Helper()
	n.lab.await(fmt.Sprintf("event %s on %s: %s", kind, on, words), func() (err error) {
		found, err = n.findEvent(on, kind, words)
		return err
	})
	n.lab.t.Logf("%s %s: term %d; %s; %s (total %d ms)", found.Node, found.Kind, found.Term, found.Cause, found.StepsText(), found.TotalMS)
	return found
}

// findEvent is awaitEvent without the wait.
func (n *node) findEvent(on, kind, words string) (api.Event, error) {
	events, err := n.events()
	for _, e := range slices.Backward(events.Events) {
		if e.Node == on && e.Kind == kind && strings.Contains(e.Cause, words) {
			return e, nil
		}
	}
	return api.Event{}, errors.Join(err, fmt.Errorf("%+v", events))
}

// checkSteps fails the test unless the event has exactly these steps and their durations add up.
func checkSteps(t *testing.T, e api.Event, want ...string) {
	t.Helper()
	var names []string
	var sum int64
	for _, s := range e.Steps {
		names = append(names, s.Name)
		sum += s.MS
	}
	slices.Sort(names) // some steps may come in any order
	slices.Sort(want)
	if !slices.Equal(names, want) || sum != e.TotalMS || e.From == "" {
		t.Errorf("steps %q from %q, %d ms of %d; want %q", names, e.From, sum, e.TotalMS, want)
	}
}

// unhurried is a part of a director's configuration for tests that do not measure speed. The timings are
// three times as long as in profile lan, so that a busy machine does not lose the lease.
const unhurried = ", timing: {lease: 900ms, heartbeat: 2100ms, election: 2100ms, leader_lease: 900ms, transport: 2100ms}"

func TestEventsTellWhyTheRoleMoved(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l, p := startVIP(t, slowly) // this test checks causes, not speed
	former := p.awaitOwner(l, "nobody")
	l.node(former).kill(syscall.SIGKILL)
	next := l.node(p.awaitOwner(l, former))
	e := next.awaitEvent(next.name, "active", "took over because "+former+" stopped answering")
	checkSteps(t, e, "stood for election", "elected", "lease granted", "daemons ready", "VIPs up")
	events, err := next.events()
	if err != nil || len(events.Silent) != 1 || events.Silent[0].Node != former {
		t.Errorf("with %s down, its events are missing: %+v, %v", former, events.Silent, err)
	}
	l.node(former).start()
	next.awaitEvent(former, "started", "its previous run ended without a clean stop")
	next.awaitEvent(former, "active", "") // its role before it was killed
	l.awaitVoters(next, "d1", "d2", "d3")
	l.awaitEligible(l.node(former), "")

	l.awaitLeader().mustHA("transfer", former)
	p.awaitOwner(l, next.name)
	e = l.node(former).awaitEvent(former, "active", "took over from "+next.name+": ")
	checkSteps(t, e, "elected", "lease ended", "lease granted", "daemons ready", "VIPs up")
	l.node(former).awaitEvent(former, "active", "root asked for it")
	e = l.node(former).awaitEvent(next.name, "standby", "released the lease for a transfer to "+former+": ")
	checkSteps(t, e, "fence shut", "VIPs gone")
	if e.To != former {
		t.Errorf("the event names the successor %q, want %q", e.To, former)
	}

	owner := l.node(former)
	deletedQdisc(l, owner)
	next.awaitEvent(former, "fence-rebuilt", "another program changed the BPF fence")
	l.await("address-restored", func() error { // wait if the lease has expired on a slow machine
		_ = exec.Command("ip", "-n", owner.ns, "addr", "del", "10.9.0.100/32", "dev", "eth0").Run()
		events, err := next.events("--node", former)
		if !slices.ContainsFunc(events.Events, func(e api.Event) bool {
			return e.Kind == "address-restored" && strings.Contains(e.Cause, "10.9.0.100")
		}) {
			return errors.Join(err, fmt.Errorf("%+v", events))
		}
		return nil
	})

	_ = owner.cmd.Process.Signal(syscall.SIGSTOP)
	third := l.node(p.awaitOwner(l, former))
	_ = owner.cmd.Process.Signal(syscall.SIGCONT)
	// Only here must the steps take time: on a fast host, the others are done within a millisecond.
	if e = third.awaitEvent(former, "standby", "did not request the lease in time"); e.TotalMS == 0 {
		t.Errorf("%s was stopped beyond the end of its lease, but its steps took no time: %+v", former, e)
	}
	l.awaitEligible(owner, "") // after this time its connection table counts as not synchronised

	third.kill(syscall.SIGTERM)
	fourth := l.node(p.awaitOwner(l, third.name))
	fourth.awaitEvent(fourth.name, "active", "took over from "+third.name+": the agent on "+third.name+" was shutting down")
	if only, err := fourth.events("--node", fourth.name); err != nil || slices.ContainsFunc(only.Events, func(e api.Event) bool { return e.Node != fourth.name }) {
		t.Errorf("--node %s: %+v, %v", fourth.name, only, err)
	}
	p.check("all of it")
}
