package e2e_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestMistakenVIPs makes the usual mistakes with VIPs on a real network.
func TestMistakenVIPs(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, named("d1"), slowly, dualStack)
	n, other := l.nodes[0], l.nodes[0].ns+"o"
	l.host(other, "10.9.0.77")
	l.net().Address(other, "eth0", "2001:db8::77/64")
	l.run("ip", "-n", n.ns, "route", "add", "192.0.2.0/24", "via", "10.9.0.254")
	n.config, n.expect = "vip: {interface: eth0}\n", 1
	l.startAll()
	l.awaitLeader()
	table := func(vips string) string { return "services: []\nvips: [" + vips + "]" }
	try := func(vips, command string, status int, words string) {
		t.Helper()
		if out, code := n.haInput(table(vips), strings.Fields(command)...); code != status || !strings.Contains(out, words) {
			t.Errorf("%s with %s: exit %d, want %d and %q:\n%s", command, vips, code, status, words, out)
		}
	}
	// An answer to a probe may come too late on a busy machine, and events follow their change.
	await := func(vips, command, words string) {
		t.Helper()
		l.await(words, func() error {
			out, _ := n.haInput(table(vips), strings.Fields(command)...)
			return unless(strings.Contains(out, words), "%s", out)
		})
	}
	const good, taken = "{address: 10.9.0.100}", `{address: 10.9.0.77}, {address: "2001:db8::77"}`
	await(good+`, {address: "2001:db8::100"}, `+taken, "plan -f -", "warning: VIPs 10.9.0.77, 2001:db8::77: another host")
	try(good, "apply -f -", 0, "VIP 10.9.0.100 added")
	for vip, words := range map[string]string{
		"{address: 10.90.0.100}":              "not in a subnet of interface eth0",
		`{address: "2001:db9::100"}`:          "not in a subnet of interface eth0",
		"{address: 10.9.0.100, network: lna}": "no interface for network lna",
		"{address: 10.9.0.254}":               "next hop",
		"{address: 10.9.0.11}":                "own address of d1",
		`{address: "2001:db8::11"}`:           "own address of d1",
	} {
		try(vip, "plan -f -", 0, words)
		try(vip, "apply -f - --allow-deletes 1", 1, words)
	}
	try("{address: 10.9.0.100, routes: [{to: default, via: 10.90.0.1}]}", "plan -f -", 0, "the next hop must be in the subnet")
	try("{address: 10.9.0.100, routes: [{to: 192.0.2.0/24, via: 10.9.0.1}]}", "plan -f -", 0, "this host already has a route")
	for vip, words := range map[string]string{
		"{address: 10.9.0.255}":        "broadcast address of 10.9.0.0/24",
		"{address: 10.9.0.100/2}":      "0.0.0.0/2 is wider than 10.9.0.0/24",
		`{address: "2001:db8::100/6"}`: "is wider than 2001:db8::/64",
		"{address: 10.9.0.100, routes: [{to: default, via: 10.9.0.78, table: 7}]}":           "10.9.0.78 does not answer",
		`{address: "2001:db8::100", routes: [{to: default, via: "2001:db8::78", table: 7}]}`: "2001:db8::78 does not answer",
	} {
		await(vip, "plan -f -", words)
	}
	const routed, misrouted = "{address: 10.9.0.100, routes: [{to: default, via: 10.9.0.77, table: 7}]}", "{address: 10.9.0.100, routes: [{to: default, via: 10.90.0.77, table: 7}]}"
	l.await("no warning of a gateway that answers", func() error {
		out, _ := n.haInput(table(routed), "plan", "-f", "-")
		return unless(!strings.Contains(out, "warning"), "%s", out)
	})
	try("", "plan -f -", 0, "--allow-deletes 1")
	try("", "apply -f - --allow-deletes 0", 1, "remove the VIP 10.9.0.100")
	try("", "rollback", 1, "remove the VIP 10.9.0.100")
	try(good+", {address: 10.90.0.100}", "apply -f - --force", 4, "no director can take")
	try("", "rollback", 0, "VIP 10.90.0.100 removed")

	try(misrouted, "apply -f -", 4, "no director can install")
	try(routed, "apply -f -", 0, "settings changed")
	try(misrouted, "apply -f -", 1, "no director can install")
	try(good, "apply -f -", 0, "removes the route to default")

	serving := func(vips int, atLeast int64) (seconds int64) {
		t.Helper()
		l.await("a director that serves", func() error {
			s, err := n.status()
			if err != nil || s.Serving == nil || s.Nodes[0].VIPCount != vips || s.Serving.Seconds < atLeast {
				return errors.Join(err, errors.New("not yet"))
			}
			seconds = s.Serving.Seconds
			return nil
		})
		return seconds
	}
	serving(1, 3)
	try("", "apply -f - --allow-deletes 1 -m moved", 0, "VIP 10.9.0.100 removed")
	try("", "history", 0, "VIP 10.9.0.100 removed")
	await("", "events", "VIP 10.9.0.100 removed in revision")
	serving(0, 0)
	restored := time.Now()
	try(taken, "apply -f - --force", 0, "added")
	l.await("a serving time without the outage", func() error {
		if float64(serving(2, 0)) > time.Since(restored).Seconds() {
			return errors.New("too long")
		}
		return nil
	})
}
