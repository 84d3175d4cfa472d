package e2e_test

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const (
	addressOfAll, addressOfOne = "192.0.2.6", "198.51.100.6"

	twoGroups = "services: []\ngroups:\n" +
		"  all: {vips: [" + addressOfAll + "], everywhere: true, fallback: none}\n" +
		"  one: {vips: [" + addressOfOne + "], everywhere: true, fallback: none, serve: one}\n"
)

// forTwoGroups are three directors that may announce twoGroups, without a router.
var forTwoGroups = allOf{threeNodes, withoutServices, slowly, allowing(`10.9.0.0/24, 192.0.2.0/24, 198.51.100.0/24, "2001:db8::/64"`)}

// has reports whether the host of n has the address on the device.
func (n *node) has(device, address string) bool {
	return slices.Contains(netlab.Addresses(n.ns, device, netlink.FAMILY_ALL), address)
}

// awaitAnnouncing waits until that many directors serve the address, and returns the first.
func (l *lab) awaitAnnouncing(address string, count int) (first *node) {
	l.t.Helper()
	l.await(fmt.Sprintf("%d directors that serve %s", count, address), func() error {
		serving := slices.DeleteFunc(slices.Clone(l.nodes), func(n *node) bool { return !n.has("ipvs-serve", address) })
		if len(serving) != count {
			return fmt.Errorf("%d do", len(serving))
		}
		first = serving[0]
		return nil
	})
	return first
}

// mustHave applies the table. A new cluster may change its leader at first.
func (l *lab) mustHave(table string) {
	l.t.Helper()
	l.applyOn(nil, table, "--force", "--wait", "none")
}

// TestFaultsConcernOnlyTheirAddresses: all directors share a fault of an ordinary VIP, and the active one may not announce
// the group with "serve: one".
func TestFaultsConcernOnlyTheirAddresses(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, forTwoGroups)
	l.startAll()
	for _, n := range l.nodes {
		l.run("ip", "-n", n.ns, "route", "add", "203.0.113.0/24", "via", "10.9.0.2")
	}
	l.mustHave(twoGroups + "vips: [{address: 10.9.0.100, routes: [{to: 203.0.113.0/24, via: 10.9.0.1}]}]\n")
	for _, n := range l.nodes {
		l.awaitEligible(n, "203.0.113.0/24")
	}
	l.awaitAnnouncing(addressOfAll, 3)

	unable := l.awaitAnnouncing(addressOfOne, 1)
	l.net().Address(unable.ns, "eth0", "198.51.100.1/24") // it would now answer ARP for the address
	l.await("another director that serves the group", func() error {
		if !slices.ContainsFunc(l.others(unable), func(n *node) bool { return n.has("ipvs-serve", addressOfOne) }) {
			return fmt.Errorf("%s leads", l.awaitLeader().name)
		}
		return nil
	})
	l.awaitAnnouncing(addressOfAll, 3)
}

// TestStopHandsOverBeforeItWithdraws looks at the cluster as soon as the address has left the stopping director.
func TestStopHandsOverBeforeItWithdraws(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, forTwoGroups)
	l.startAll()
	l.mustHave(twoGroups)
	l.awaitAnnouncing(addressOfAll, 3)
	former := l.awaitAnnouncing(addressOfOne, 1)
	must(t, former.cmd.Process.Signal(syscall.SIGTERM))
	for end := time.Now().Add(time.Minute); former.has("ipvs-serve", addressOfOne); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the stopping director still serves")
		}
	}
	if !slices.ContainsFunc(l.others(former), func(n *node) bool { s, err := n.status(); return err == nil && s.Leader != former.name }) {
		l.logs()
		t.Errorf("%s has withdrawn the group while it still leads", former.name)
	}
	l.awaitAnnouncing(addressOfOne, 1)
	l.awaitAnnouncing(addressOfAll, 2)
}

// TestStandbysNoticeThatIPv6IsDisabled: a fault that all directors know of moves nothing.
func TestStandbysNoticeThatIPv6IsDisabled(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, forTwoGroups)
	l.startAll()
	for _, n := range l.nodes {
		l.net().Sysctl(n.ns, "net.ipv6.conf.eth0.disable_ipv6=1")
	}
	l.mustHave(tableOfVIPs("10.9.0.100"))
	if out := l.awaitLeader().mustHA("vip", "add", "2001:db8::100"); !strings.Contains(out, "IPv6 is disabled") {
		t.Errorf("no warning: %s", out)
	}
	for _, n := range l.nodes {
		l.awaitEligible(n, "IPv6 is disabled on eth0")
	}
	for _, n := range l.nodes {
		l.net().Sysctl(n.ns, "net.ipv6.conf.eth0.disable_ipv6=0")
	}
	for _, n := range l.nodes {
		l.awaitEligible(n, "")
	}
}
