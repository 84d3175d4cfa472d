package e2e_test

import (
	"fmt"
	"maps"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestAnycast takes directors away in every way, while a client holds connections that only sync can save: the
// scheduler is wlc, and the servers have changed.
func TestAnycast(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	a := newLab(t, threeNodes, anycast(3))
	a.startWith(echoes("", byLoad, 1, 1))
	sessions := a.openMany(200)
	a.apply(echoes("", byLoad, 0, 1, 1))
	a.awaitScheduled(echoPort, a.directors...)

	lost := a.awaitLeader()
	sessions = append(sessions, a.openMany(20)...)
	a.mature(sessions, a.directors...)
	a.changePort(lost.ns, "eth0", netlink.LinkSetDown)
	a.awaitRoute(a.but(lost)...)
	a.checkAlive("loss of the leader's host", sessions)

	a.awaitAnycast(a.but(lost)...)
	sessions = append(sessions, a.openMany(20)...) // it must learn these before it serves
	a.net().Cable(lost.ns, true)
	a.awaitRoute(a.directors...)
	a.checkAlive("its return", sessions)
	a.awaitAnycast(a.directors...)

	// The third server has most of the newer sessions, and must keep them from here on although it is deleted.
	a.apply(echoes("", byLoad+", delete_delay: 1h", 0, 1))
	drained := a.awaitLeader()
	a.checkNoLoss("a drain", func() {
		drained.mustHA("drain", drained.name)
		a.awaitRoute(a.but(drained)...)
	})
	a.checkAlive("drain", sessions)
	drained.mustHA("undrain", drained.name)
	a.awaitAnycast(a.directors...)

	killed, began := a.but(a.awaitLeader())[0], time.Now()
	killed.kill(syscall.SIGKILL)
	a.awaitRoute(a.but(killed)...)
	left := time.Since(began)
	t.Logf("the director of a killed agent has left the route after %v", left)
	if paced() && left > 7*time.Second {
		t.Error("that is later than 7 s")
	}
	a.checkAlive("killed agent", sessions)

	for _, n := range a.but(killed) {
		n.kill(syscall.SIGKILL)
	}
	a.awaitRoute(a.directors...) // all are in reserve
	a.checkAlive("all agents killed", append(sessions, a.openMany(30)...))
}

// TestAnycastWithoutServices puts a program on the directors behind the addresses, and tries the keys of a group.
func TestAnycastWithoutServices(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	a := newLab(t, threeNodes, anycast(0), slowly)
	stop := map[*node]func(){}
	for _, n := range a.directors {
		n.config += fmt.Sprintf("track: [{tcp: \"127.0.0.1:%d\"}]\n", namePort)
		stop[n] = a.announce(n.ns, namePort, n.name)
	}
	a.startWith(edge("") + "  []\n")
	a.checkAnswers(a.directors...)

	broken := a.but(a.awaitLeader())[0]
	stop[broken]()
	a.awaitState(api.GroupReserve, broken)
	a.awaitAnycast(a.but(broken)...)
	a.checkAnswers(a.but(broken)...)
	for _, n := range a.but(broken) {
		stop[n]()
	}
	a.awaitState(api.GroupReserve, a.directors...)
	a.awaitRoute(a.directors...) // a shared fault withdraws nothing

	a.apply(edge(", fallback: none") + "  []\n")
	a.awaitState(api.GroupWithdrawn, a.directors...)
	a.awaitRoute()
	for _, n := range a.directors {
		a.announce(n.ns, namePort, n.name)
	}
	a.awaitAnycast(a.directors...)

	a.apply(edge(", serve: one") + "  []\n")
	former := a.awaitOnlyLeader()
	a.checkAnswers(former)
	a.changePort(former.ns, "eth0", netlink.LinkSetDown)
	a.nodes = a.but(former)
	a.await("another leader", func() error {
		s, err := a.nodes[0].status()
		return unless(err == nil && s.Leader != former.name, "%s leads: %v", s.Leader, err)
	})
	a.checkAnswers(a.awaitOnlyLeader())
}

// awaitOnlyLeader waits until the router uses only the leader, and returns it.
func (l *lab) awaitOnlyLeader() (leader *node) {
	l.t.Helper()
	l.await("route to the leader alone", func() error {
		leader = l.awaitLeader()
		return l.routes(anycastVIPs, leader)
	})
	return leader
}

// checkAnswers fails the test unless exactly these directors answer the clients of each address.
func (l *lab) checkAnswers(directors ...*node) {
	l.t.Helper()
	var want []string
	for _, n := range directors {
		want = append(want, n.name)
	}
	for _, vip := range anycastVIPs {
		names := map[string]bool{}
		for client := 1; client <= 60; client++ { // one of three is left out once in 10^10 runs
			names[l.nameOf(client, vip)] = true
		}
		if got := slices.Sorted(maps.Keys(names)); !slices.Equal(got, want) {
			l.t.Errorf("%s: %v answer, want %v", vip, got, want)
		}
	}
}

// TestAnycastBesideOneOwner follows "One owner, announced by route" in docs/reference/anycast.md, in a table that has a group too.
func TestAnycastBesideOneOwner(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	a := newLab(t, threeNodes, anycast(0), ownerByRoute, slowly)
	for _, n := range a.directors {
		a.announce(n.ns, namePort, n.name)
	}
	a.startWith(fmt.Sprintf("vips: [{address: %q}, {address: %q}]\n", ownedVIPs[0], ownedVIPs[1]) + edge("") + "  []\n")
	owns := func(n *node) {
		t.Helper()
		a.await("route to the owner", func() error { return a.routes(ownedVIPs, n) })
		for _, vip := range ownedVIPs {
			if got := a.nameOf(1, vip); got != n.name {
				t.Errorf("%s answers at %s, want %s", got, vip, n.name)
			}
		}
		a.awaitAnycast(a.directors...)
	}
	first := a.awaitLeader()
	owns(first)
	next := a.but(first)[0]
	first.mustHA("transfer", next.name, "--timeout", "1m")
	owns(next)
}
