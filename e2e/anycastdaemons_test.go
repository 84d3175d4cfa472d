package e2e_test

import (
	"fmt"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// A daemonTrial has a group without services. The router sends connections to the echo port to one director, the subject,
// whatever BGP says.
type daemonTrial struct {
	*lab
	subject  *node
	fallback string
	stop     func() // the program that the subject tracks
	held     []session
}

// withEachFallback runs a test for both fallbacks, on directors that start with this program, before their routing daemons.
func withEachFallback(t *testing.T, program string, test func(*daemonTrial)) {
	alongside(t)
	for _, fallback := range []string{"best", "none"} {
		t.Run(fallback, func(t *testing.T) {
			alongside(t)
			d := &daemonTrial{lab: newLab(t, threeNodes, anycast(0), slowly, withProgram(program)), fallback: fallback}
			d.subject, d.slowBFD = d.directors[0], true
			d.subject.config += fmt.Sprintf("track: [{tcp: \"127.0.0.1:%d\"}]\n", namePort)
			d.stop = d.announce(d.subject.ns, namePort, d.subject.name)
			d.startAll()
			d.mustTake(d.table(fallback))
			d.awaitState(api.GroupServing, d.directors...)
			d.startRouting()
			d.serve(d.subject.ns)
			d.steer(detour{fmt.Sprint("tcp dport ", echoPort), d.subject})
			d.held = d.openMany(4)
			test(d)
		})
	}
}

func (d *daemonTrial) table(fallback string) string { return edge(", fallback: "+fallback) + "  []\n" }

// changes returns what the router has logged about the directors' paths with one of these verbs.
func (d *daemonTrial) changes(verbs string) []string {
	return regexp.MustCompile(`.* > (`+verbs+`) .*`).FindAllString(fileText(d.t, filepath.Join(d.dir, "routes.log")), -1)
}

// awaitPaths waits until the router has heard from all six sessions.
func (d *daemonTrial) awaitPaths() {
	d.t.Helper()
	d.awaitAnycast(d.directors...)
	time.Sleep(2 * time.Second) // a restarted FRR 10 may announce the reserve at first
	d.awaitAnycast(d.directors...)
}

// leaves checks that the subject leaves the route and returns, and that no path is withdrawn, except its own without a reserve.
func (d *daemonTrial) leaves(what string, leave, back func()) {
	d.t.Helper()
	d.t.Log(what)
	before := len(d.changes("removed"))
	leave()
	d.awaitRoute(d.but(d.subject)...)
	d.checkAlive(what, d.held)
	back()
	d.awaitAnycast(d.directors...)
	d.checkAlive("the return after "+what, d.held)
	if got, want := d.changes("removed")[before:], map[string]int{"none": len(anycastVIPs)}[d.fallback]; len(got) != want {
		d.t.Errorf("%s: want %d withdrawals: %q", what, want, got)
	}
}

// drain drains the subject and takes that back. Another director leads, so that the cluster does not pause.
func (d *daemonTrial) drain() {
	d.t.Helper()
	d.follow()
	d.leaves("a drain", func() { d.subject.mustHA("drain", d.subject.name) }, func() { d.subject.mustHA("undrain", d.subject.name) })
}

func (d *daemonTrial) follow() {
	d.t.Helper()
	if d.awaitLeader() == d.subject {
		d.subject.mustHA("transfer", d.directors[1].name, "--timeout", "1m")
		d.awaitPaths()
	}
}

func (d *daemonTrial) freeze() {
	d.t.Helper()
	signal := func(s syscall.Signal) func() { return func() { _ = d.subject.cmd.Process.Signal(s) } }
	d.leaves("a frozen agent", signal(syscall.SIGSTOP), signal(syscall.SIGCONT))
}

// TestAnycastDaemons shows that the routing daemon follows every change of a director. Run it with each ROUTING and DEBIAN.
func TestAnycastDaemons(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	withEachFallback(t, "", func(d *daemonTrial) {
		n := d.subject
		d.awaitPaths()
		d.follow()
		before := len(d.changes("added|replaced|removed"))
		time.Sleep(3 * time.Second)
		if got := d.changes("added|replaced|removed")[before:]; before == 0 || len(got) > 0 {
			d.t.Errorf("after %d changes, the renewals have made more: %q", before, got)
		}
		for range 3 {
			d.drain()
		}
		d.leaves("a failed tracked object", d.stop, func() { d.announce(n.ns, namePort, n.name) })
		d.freeze()
		d.leaves("a restart", func() { n.kill(syscall.SIGTERM) }, n.start)
		d.leaves("a killed agent", func() { n.kill(syscall.SIGKILL) }, n.start)
		d.leaves("release", func() { n.kill(syscall.SIGKILL); d.release(n) }, n.start)

		d.restartRouting(n)
		d.awaitPaths()
		d.freeze()

		for _, d.fallback = range []string{map[string]string{"best": "none", "none": "best"}[d.fallback], d.fallback} {
			before := len(d.changes("removed"))
			d.apply(d.table(d.fallback))
			d.awaitPaths()
			d.t.Logf("fallback: %s has withdrawn %d paths for a moment", d.fallback, len(d.changes("removed"))-before)
			d.drain()
		}

		for _, n := range d.directors {
			n.kill(syscall.SIGKILL)
		}
		for _, n := range d.directors {
			d.await("expiry on "+n.name, func() error {
				return unless(!n.has("ipvs-serve", anycastVIPs[0].String()) && !n.has("ipvs-serve", anycastVIPs[1].String()), "it still serves")
			})
		}
		d.checkAlive("the loss of all agents", d.held)
		if d.fallback == "none" {
			d.awaitRoute()
			return
		}
		d.awaitRoute(d.directors...)
		d.release(n, "--all")
		d.awaitRoute(d.but(n)...)
		n.start() // after its routing daemon, and without interfaces
		d.directors[1].start()
		d.awaitAnycast(d.directors[:2]...)
	})
}

func (d *daemonTrial) release(n *node, flags ...string) {
	d.t.Helper()
	d.runIn(n.ns, n.binary(), append([]string{"release", "--config", n.dir + ".yaml"}, flags...)...)
}

// TestAnycastUpgrade replaces a release under routing daemons that know its addresses.
func TestAnycastUpgrade(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	withEachFallback(t, released(t, newest), func(d *daemonTrial) {
		d.awaitRoute(d.directors...)
		for i, n := range d.directors {
			n.kill([]syscall.Signal{syscall.SIGTERM, syscall.SIGKILL}[i%2])
			n.program = ""
			n.start()
			d.awaitState(api.GroupServing, d.directors...)
		}
		d.awaitPaths()
		d.checkAlive("the upgrade", d.held)
		if got := d.changes("removed"); d.fallback == "best" && len(got) > 0 {
			d.t.Errorf("the upgrade has withdrawn paths: %q", got)
		}
		d.drain()
		d.freeze()
	})
}
