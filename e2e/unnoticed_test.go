package e2e_test

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestUnnoticedMoves moves a VIP while clients connect continuously. It needs no ip_vs. In its place, an nftables rule
// in the same hook forwards packets to one real server.
func TestUnnoticedMoves(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Campaign, testenv.NativeCampaign)
	alongside(t)
	unnoticedMoves(t, "wan", 10*time.Millisecond) // a move must end within one lease
}

// TestUnnoticedMovesAtSpeed does the same with the default profile and at least 2,000 connections a second.
func TestUnnoticedMovesAtSpeed(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.NativeCampaign)
	unnoticedMoves(t, "lan", 450*time.Microsecond) // a late client leaves out some connections
}

func unnoticedMoves(t *testing.T, profile string, every time.Duration) {
	c := newLab(t, threeNodes, onlyVIPs("10.9.0.100"), withProfile(profile))
	c.realServer("r1", "10.9.0.21", "10.9.0.100")
	for _, n := range c.nodes {
		c.run("ip", "netns", "exec", n.ns, "nft",
			"table ip balance { chain in { type filter hook input priority 98; ip daddr 10.9.0.100 dup to 10.9.0.21 device eth0 drop; }; }")
	}
	c.host(c.prefix+"c2", "10.9.0.51")
	c.start()
	c.moveUnnoticed(t, func() { c.awaitReady() }, every, netip.MustParseAddrPort("10.9.0.100:80"))
}

// TestUnnoticedMovesOfServices does the same with IPVS and services of each forwarding method.
// Only a guest with PACE=0 is fast enough for the profile lan and 2,000 connections a second.
func TestUnnoticedMovesOfServices(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	profile, every := "wan", 50*time.Millisecond/time.Duration(min(runs(t), 5))
	if os.Getenv("IPVS_HA_PACE") == "0" {
		profile, every = "lan", 450*time.Microsecond
	}
	w := startWarm(t, withProfile(profile), withNice(0))
	w.lengthenBacklog()
	w.d2.start()
	w.awaitVoters(w.d1, "d1", "d2", "w1")
	w.moveUnnoticed(t, func() {
		standby := w.d1
		if w.awaitLeader() == w.d1 {
			standby = w.d2
		}
		w.awaitWarm(standby)
	}, every, heldServices...)
	// A server that has missed a client's reset keeps the connection. A later client with the same port then has to
	// retransmit its SYN, but there may be no such client.
	for _, server := range []string{"r21", "r22", "n21", "n22"} {
		w.await("end of all connections on "+server, func() error {
			if left := w.runIn(w.prefix+server, "ss", "-Htn", "state", "established"); strings.TrimSpace(left) != "" {
				return errors.New(left)
			}
			return nil
		})
	}
}

// lengthenBacklog makes room for more packets between the hosts of a guest. They all share one queue for each
// processor, by default of 1,000 packets. It overflows when a move has delayed the clients, and they all send at once.
func (l *lab) lengthenBacklog() {
	l.t.Helper()
	if os.Getenv("IPVS_HA_GUEST") != "" { // the setting is for the whole machine, and only its first namespace has it
		l.run("busybox", "nsenter", "-t", "1", "-n", "sh", "-c", "echo 100000 >/proc/sys/net/core/netdev_max_backlog")
	}
}

// backlogDrops returns how many packets this machine has dropped because that queue was full.
func (l *lab) backlogDrops() (drops uint64) {
	l.t.Helper()
	stat, err := os.ReadFile("/proc/net/softnet_stat")
	if err != nil {
		l.t.Fatal(err)
	}
	for line := range strings.Lines(string(stat)) {
		var processed, dropped uint64
		if _, err := fmt.Sscanf(line, "%x %x", &processed, &dropped); err != nil {
			l.t.Fatal(err)
		}
		drops += dropped
	}
	return drops
}

// moveUnnoticed moves the active role in all planned ways while clients on the host c2 connect. Every
// client must be served without retransmitting its SYN, until the former director is a standby again.
// awaitReady waits until another director can take over.
func (l *lab) moveUnnoticed(t *testing.T, awaitReady func(), every time.Duration, to ...netip.AddrPort) {
	t.Helper()
	ways, client := []event{transfer, drain, sigterm, upgrade}, l.prefix+"c2"
	n := runs(t)
	moves, served := max(n, len(ways)), 0
	var lasted time.Duration
	dropped := l.backlogDrops()
	awaitReady()
	for move := range moves {
		what, began := ways[move%len(ways)], time.Now()
		clients := l.newcomersWithin(patience, client, every, to...)
		clients.awaitServed(l, began)
		former, repeated := l.owner(), l.repeatedHandshakes(client)
		func() {
			if what == transfer { // no sync records of ending connections then push the youngest ones out of the kernel
				clients.stay.Lock()
				defer clients.stay.Unlock()
			}
			l.strike(what, former)
			l.awaitOther(former)
		}()
		l.heal(what, former)
		awaitReady()
		end := clients.awaitServed(l, time.Now())
		clients.close()
		if n := l.repeatedHandshakes(client) - repeated; n > 0 {
			t.Errorf("move %d, %s of %s: clients retransmitted %d SYNs", move+1, what, former.name, n)
			for service, times := range clients.slow {
				t.Logf("%s: %d slow clients, one of them at %s", service, len(times), times[0].Format(time.StampMicro))
			}
		}
		if failures := clients.unserved(began, end); len(failures) > 0 {
			t.Errorf("move %d, %s of %s: %d clients were not served, the first one at %v", move+1, what, former.name, len(failures), failures[0])
		}
		if t.Failed() {
			t.Logf("the machine has dropped %d packets between the hosts: net.core.netdev_max_backlog", l.backlogDrops()-dropped)
			l.logs()
			t.FailNow()
		}
		lasted += end.Sub(began)
		for _, times := range clients.served {
			served += len(times)
		}
		t.Logf("move %d, %s of %s: %d clients in %v so far", move+1, what, former.name, served, lasted.Round(time.Second))
	}
	t.Logf("%d moves; all %d clients were served, %.0f a second, and none retransmitted a SYN", moves, served, float64(served)/lasted.Seconds())
}

// repeatedHandshakes returns how many SYN packets a host has retransmitted.
func (l *lab) repeatedHandshakes(ns string) int {
	l.t.Helper()
	var names []string
	for line := range strings.Lines(l.run("ip", "netns", "exec", ns, "cat", "/proc/net/netstat")) {
		f := strings.Fields(line)
		if len(names) != len(f) || names[0] != f[0] {
			names = f
			continue
		}
		for i, name := range names {
			if name == "TCPSynRetrans" {
				n, err := strconv.Atoi(f[i])
				if err != nil {
					l.t.Fatal(err)
				}
				return n
			}
		}
	}
	l.t.Fatal("/proc/net/netstat has no TCPSynRetrans")
	return 0
}
