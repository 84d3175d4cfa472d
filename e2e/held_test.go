package e2e_test

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// Services with each forwarding method and address family. The real servers behind NAT have a
// separate network, whose gateway address moves with the VIPs.
const heldTable = `
vips:
  - {address: 10.9.0.100}
  - {address: 10.9.0.101}
  - {address: 10.9.0.102}
  - {address: "fd09::100"}
  - {address: "fd09::101"}
  - {address: "fd09::102"}
  - {address: 10.1.0.1/24, network: inside}
  - {address: "fd01::1/64", network: inside}
services:
  - service: tcp://10.9.0.100:80
    scheduler: rr
    destinations: [{address: "10.9.0.21:80", forward: droute}, {address: "10.9.0.22:80", forward: droute}]
  - service: tcp://10.9.0.101:80
    scheduler: rr
    destinations: [{address: "10.1.0.21:80", forward: masq}, {address: "10.1.0.22:80", forward: masq}]
  - service: tcp://10.9.0.102:80
    scheduler: rr
    destinations: [{address: "10.9.0.21:80", forward: tunnel}, {address: "10.9.0.22:80", forward: tunnel}]
  - service: tcp://[fd09::100]:80
    scheduler: rr
    destinations: [{address: "[fd09::21]:80", forward: droute}, {address: "[fd09::22]:80", forward: droute}]
  - service: tcp://[fd09::101]:80
    scheduler: rr
    destinations: [{address: "[fd01::21]:80", forward: masq}, {address: "[fd01::22]:80", forward: masq}]
  - service: tcp://[fd09::102]:80
    scheduler: rr
    destinations: [{address: "[fd09::21]:80", forward: tunnel}, {address: "[fd09::22]:80", forward: tunnel}]
`

var heldServices = []netip.AddrPort{
	netip.MustParseAddrPort("10.9.0.100:80"), netip.MustParseAddrPort("[fd09::100]:80"), // direct routing
	netip.MustParseAddrPort("10.9.0.101:80"), netip.MustParseAddrPort("[fd09::101]:80"), // NAT
	netip.MustParseAddrPort("10.9.0.102:80"), netip.MustParseAddrPort("[fd09::102]:80"), // tunnel
}

// addHeldServers adds the real servers of heldTable, their networks, and a client, c2.
func (l *lab) addHeldServers() {
	l.t.Helper()
	inside := l.bridge + "i"
	l.net().AddSegment(inside)
	for _, n := range l.nodes {
		if n.isWitness() {
			continue
		}
		last := strings.TrimPrefix(n.address, "10.9.0.")
		l.net().Address(n.ns, "eth0", "fd09::"+last+"/64")
		l.link(inside, n.ns, "eth1", "10.1.0."+last+"/24", "fd01::"+last+"/64")
		l.net().Sysctl(n.ns, "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1") // return path for NAT
	}
	for _, last := range []string{"21", "22"} {
		l.realServer("r"+last, "10.9.0."+last, "10.9.0.100", "10.9.0.102")
		r := l.prefix + "r" + last
		l.net().Address(r, "eth0", "fd09::"+last+"/64")
		l.net().Address(r, "lo", "fd09::100/128", "fd09::102/128")
		for _, tunnel := range []string{"tunl0", "ip6tnl0"} {
			l.run("ip", "-n", r, "link", "set", tunnel, "up")
		}
		l.net().Sysctl(r, "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.tunl0.rp_filter=0")

		behind := l.prefix + "n" + last
		l.namespace(behind)
		l.link(inside, behind, "eth0", "10.1.0."+last+"/24", "fd01::"+last+"/64")
		l.run("ip", "-n", behind, "route", "add", "default", "via", "10.1.0.1")
		l.run("ip", "-n", behind, "-6", "route", "add", "default", "via", "fd01::1")
		l.serve(behind)
	}
	l.client = l.prefix + "c2"
	l.host(l.client, "10.9.0.51")
	l.net().Address(l.client, "eth0", "fd09::51/64")
}

// realServer adds a drouteHost with an echo server.
func (l *lab) realServer(name, address string, vips ...string) *backend {
	l.t.Helper()
	return l.serve(l.drouteHost(name, address, vips...))
}

// drouteHost adds a host that accepts packets for the VIPs, but does not answer ARP requests for them.
func (l *lab) drouteHost(name, address string, vips ...string) (ns string) {
	l.t.Helper()
	ns = l.prefix + name
	l.host(ns, address)
	l.net().Sysctl(ns, "net.ipv4.conf.all.arp_ignore=1", "net.ipv4.conf.all.arp_announce=2")
	for _, vip := range vips {
		l.net().Address(ns, "lo", vip+"/32")
	}
	return ns
}

// TestHeldConnections moves the VIPs in every way, while a client holds 200 connections. All
// connections that are old enough to be known to the standbys must survive. A connection is dead
// when it is reset, or has had no echo for 10 s. The cluster begins by taking over a host with ipvsadm, whose idle
// connections must survive too.
//
// The leases are long, because the traffic keeps an emulated kernel busy, and this test does not
// measure time.
func TestHeldConnections(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	c := newLab(t, threeNodes, owning(heldTable), heldServers, withProfile("wan"))
	client, old := c.prefix+"c2", newOldHost(c.nodes[0])
	old.serve()
	inherited := c.openSilent(client, old.flows)
	old.takeOver(c.nodes[1])
	c.awaitWhole()
	h := c.hold(client, 200, heldServices...)
	come := c.newcomers(client, 20*time.Millisecond, heldServices...)
	// In make test-all, TestUpgrade, TestWarmPlannedMoves and TestUnnoticedMovesOfServices have the planned moves.
	for _, what := range inFull(3, hostLoss, kill9, sigstop, sigterm, transfer, rollingRestart) {
		former := c.owner()
		h.pause <- true
		struck := time.Now()
		if what == rollingRestart {
			for _, n := range c.nodes { // unlike strike, this does not wait until the director is eligible again
				c.strike(sigterm, n)
				c.heal(sigterm, n)
				c.awaitWhole()
			}
		} else {
			c.strike(what, former)
			c.awaitOther(former)
		}
		served := come.awaitServed(c, time.Now())
		s := h.survey(struck, served)
		gap, _ := come.gap(struck, served)
		t.Logf("%s of %s: %v; nobody new was served for %v", what, former.name, s, gap)
		if len(s.deaths) > 0 {
			t.Errorf("%s: %d old connections died:\n%s", what, len(s.deaths), strings.Join(s.deaths, "\n"))
		}
		c.survive(fmt.Sprint("the takeover from ipvsadm, and ", what), inherited)
		if what != rollingRestart {
			c.heal(what, former)
		}
		c.awaitWhole()
		h.pause <- false
		h.awaitMature()
	}
}

// awaitOther waits until a director other than former owns the VIPs.
func (l *lab) awaitOther(former *node) {
	l.t.Helper()
	l.await("owner other than "+former.name, func() error {
		for _, n := range l.others(former) {
			if strings.Contains(l.runIn(n.ns, "ip", "addr", "show", "eth0"), "10.9.0.100/32") {
				return nil
			}
		}
		return errors.New("none")
	})
}
