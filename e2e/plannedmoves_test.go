package e2e_test

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// mustKeep ends the test if a session is lost. It asks few at a time, so that no queue of the lab overflows.
func (l *lab) mustKeep(when string, sessions []session) {
	l.t.Helper()
	for some := range slices.Chunk(sessions, 200) {
		if _, lost := netlab.Lost(some, deadAfter); len(lost) > 0 {
			l.logs()
			l.t.Fatalf("%s: %d of %d connections are lost:\n%v", when, len(lost), len(some), errors.Join(lost[:min(len(lost), 10)]...))
		}
	}
	l.t.Logf("%s: all %d connections work", when, len(sessions))
}

// holdIdle opens connections to youngTable.
func (l *lab) holdIdle(count int) (held []session) {
	l.t.Helper()
	for range count {
		held = append(held, l.openNext())
	}
	return held
}

// bootEmpty restarts an agent on a kernel that has forgotten its table, its connections and its daemons.
func (n *node) bootEmpty() {
	n.kill(syscall.SIGKILL)
	n.lab.runIn(n.ns, "sh", "-c", "ipvsadm --stop-daemon backup; ipvsadm --stop-daemon master; true")
	n.forgetFlows()
	n.start()
}

// stopAfterBoots stops the owner at these times after its peer's boot. No held connection may break.
func (l *lab) stopAfterBoots(table string, count int, delays ...time.Duration) {
	l.startWith(table)
	l.awaitSynced()
	held := l.holdIdle(count)

	for _, delay := range delays {
		owner := l.awaitSynced()
		peer := l.others(owner)[0]
		peer.kill(syscall.SIGKILL)
		owner.awaitAbsenceOf(peer)
		peer.bootEmpty()
		time.Sleep(delay)

		began := time.Now()
		owner.kill(syscall.SIGTERM)
		took := time.Since(began)
		l.awaitEcho(l.client, pairVIP)
		l.awaitEcho(l.client, pairVIP6)
		l.mustKeep(fmt.Sprintf("a stop %v after the peer's boot, which took %v", delay, took.Round(time.Millisecond)), held)
		owner.start()
	}
}

func TestStopAfterPeersBoot(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	newLab(t, aPair, youngServers, owning(youngTable)).stopAfterBoots(youngTable, 20, 0)
}

func TestStopAfterPeersBootWithManyConnections(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	must(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 1 << 16, Max: 1 << 16}))
	l := newLab(t, aPair, youngServers, owning(youngTable), withoutSyncKey)
	l.stopAfterBoots(youngTable, 20_000, 0, 100*time.Millisecond, 500*time.Millisecond, 2*time.Second)
}

func TestStopAfterPeersBootWithGroups(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	l := newLab(t, aPair, ownedGroups, sourceNAT)
	l.startWith(natTable)
	held := l.openFlows(natHeld)

	for _, owner := range l.nodes {
		l.awaitWhole()
		peer := l.others(owner)[0]
		peer.kill(syscall.SIGTERM)
		l.awaitTranslated()
		peer.bootEmpty()

		owner.kill(syscall.SIGTERM)
		l.awaitTranslated()
		l.mustWork("the stop of "+owner.name, held)
		owner.start()
	}
}

// TestTransfersWithoutAPause moves the VIPs there and back, while clients open 100 connections a second.
func TestTransfersWithoutAPause(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	const transfers = 50
	for _, c := range []struct {
		name, table, group string
		options            allOf
	}{
		{"droute", youngTable, api.DefaultGroup, allOf{youngServers, owning(youngTable), withoutSyncKey}},
		{"multicast", youngTable, api.DefaultGroup, allOf{youngServers, owning(youngTable)}},
		{"snat", natTable, api.DefaultGroup, allOf{sourceNAT, withoutSyncKey}},
		{"snat in a group", natTable, "a", allOf{sourceNAT, ownedGroups, withoutSyncKey}},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLab(t, aPair, c.options)
			owner := l.startWith(c.table)
			if c.group != api.DefaultGroup {
				owner = l.awaitOwners(l.groups...)[c.group]
			}
			if c.table == youngTable {
				l.awaitSynced()
			}
			stop := l.keepConnecting()

			began := time.Now()
			for range transfers {
				owner = l.others(owner)[0]
				must(t, owner.client().TransferGroup(l.lasting(30*time.Second), c.group, owner.name))
			}
			t.Logf("%d transfers took %v", transfers, time.Since(began))

			opened, err := stop()
			if err != nil {
				l.fail("new connections have failed: %v", err)
			}
			time.Sleep(3 * time.Second) // until the relay has ended
			l.mustKeep("after the transfers", opened)
		})
	}
}

// keepConnecting opens connections to the services of sourceNAT or else of youngServers.
func (l *lab) keepConnecting() (stop func() ([]session, error)) {
	if len(l.ports) > 0 {
		return l.keepDrawing(10 * time.Millisecond)
	}
	return l.keepDrawingFrom(10*time.Millisecond, func() (session, func() error) {
		l.opened++
		c := &netlab.Conn{To: youngServices[l.opened%2]}
		l.t.Cleanup(c.Close)
		return c, func() error {
			if err := c.Open(l.client); err != nil {
				return err
			}
			return c.Ping(deadAfter)
		}
	})
}

// TestMovesWaitForADeafStandby: the standby's firewall keeps all records from its backup daemon, which status has not noticed yet.
func TestMovesWaitForADeafStandby(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	l := newLab(t, aPair, youngServers, owning(youngTable), withoutSyncKey)
	l.startWith(youngTable)
	owner := l.awaitSynced()
	standby := l.others(owner)[0]
	deafen := func(n *node) (mend func()) {
		l.runIn(n.ns, "nft", "table ip deaf { chain input { type filter hook input priority -1; udp dport 8848 drop; }; }")
		return func() { l.runIn(n.ns, "nft", "delete table ip deaf") }
	}

	mend := deafen(standby)
	held := l.holdIdle(20)
	standby.says(1, "nothing was moved, because "+standby.name+" may lack connections", "transfer", standby.name, "--timeout", "12s")
	owner.says(4, "may lack connections", "drain", owner.name, "--timeout", "12s")
	l.mustKeep("while the standby is deaf", held)

	mend()
	l.await("the move of the drained owner", func() error { return unless(l.owner() == standby, "it has not happened") })
	l.mustKeep("after the move", held)
	standby.mustHA("undrain", owner.name)

	l.awaitSynced()
	deafen(owner)
	l.holdIdle(2)
	began := time.Now()
	standby.kill(syscall.SIGTERM)
	if took := time.Since(began); took < 10*time.Second || took > 15*time.Second {
		t.Errorf("the stop beside a deaf standby took %v, want a little more than 10 s", took)
	}
	l.awaitEcho(l.client, pairVIP)
}

// TestDirectorsStopTogether: each of them owns a group, and neither may wait for the other.
func TestDirectorsStopTogether(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	l := newLab(t, aPair, ownedGroups, sourceNAT)
	l.startWith(natTable)

	for _, apart := range []time.Duration{0, 10 * time.Millisecond, 100 * time.Millisecond, time.Second} {
		l.awaitWhole()
		l.awaitTranslated()
		l.openFlows(16)

		began := time.Now()
		var stops sync.WaitGroup
		for _, n := range l.nodes {
			stops.Go(func() { n.kill(syscall.SIGTERM) })
			time.Sleep(apart)
		}
		stops.Wait()

		took := time.Since(began)
		if t.Logf("%v apart, both had ended after %v", apart, took); took > 8*time.Second {
			l.fail("one has waited for the other")
		}
		l.startAll()
	}
}

// TestMovesKeepANewChoice: persistent clients have just been given another server.
func TestMovesKeepANewChoice(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	const table = `services: [{service: "tcp://10.9.0.100:80", scheduler: rr, persistence: {timeout: 10m}, snat: auto, ` + natServers + `}]` + "\n"
	l := newLab(t, aPair, sourceNAT, withoutSyncKey)
	l.ports = nil
	owner := l.startWith(table)
	connect := func() session {
		return l.mustOpen(&netlab.Conn{From: netip.AddrPortFrom(natAddress(0, 61), 0), To: netip.MustParseAddrPort("10.9.0.100:80")})
	}
	leave := func(f session) (chosen string) {
		server := natAddress(0, 21+slices.Index(l.natServers, f.Far().Server)).String()
		owner.mustHA("destination", "drain", server)
		chosen = connect().Far().Server
		owner.mustHA("destination", "undrain", server)
		return chosen
	}

	l.awaitEcho(l.client, pairVIP)
	first := connect()
	time.Sleep(mature)
	chosen := leave(first)
	owner.kill(syscall.SIGTERM)
	held := connect()
	if got := held.Far().Server; got != chosen || chosen == first.Far().Server {
		t.Fatalf("the client went from %s to %s, and after the stop to %s", first.Far().Server, chosen, got)
	}

	// A former owner cannot replace a template that its own connections with source NAT keep.
	owner.start()
	l.awaitWhole()
	former := l.others(owner)[0]
	if out := owner.mustHA("transfer", owner.name); strings.Contains(out, "outdated") {
		t.Errorf("a transfer to a director that has the templates:\n%s", out)
	}
	leave(held)
	owner.says(0, "warning: "+former.name+" has outdated templates (1)", "transfer", former.name)
}
