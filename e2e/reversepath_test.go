package e2e_test

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestStrictReversePath has a VIP on a second interface, and the default route on the first. why and doctor name
// rp_filter until the VIP has an uplink of its own.
func TestStrictReversePath(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, named("d1"))
	n := l.nodes[0]
	l.vipOnly, n.expect, n.join, n.config = true, 1, n.address, "vip: {interface: eth1}\n"
	l.net().AddSegment(l.bridge + "v")
	l.link(l.bridge+"v", n.ns, "eth1", "10.8.0.11/24")
	l.runIn(n.ns, "ip", "route", "add", "default", "via", "10.9.0.1")
	l.net().Sysctl(n.ns, "net.ipv4.conf.all.rp_filter=1", "net.ipv4.conf.eth1.rp_filter=0")
	n.start()
	l.awaitLeader()
	l.occupy(n.ns, ":80")
	says := func(client, want string) { n.awaitWords("why "+client+" 10.8.0.100:80", want) }
	n.mustHA("vip", "add", "10.8.0.100")
	says("198.51.100.7", "that arrive on eth1: rp_filter is strict")
	says("10.8.0.51", "nothing is wrong")
	if v := n.consult(0).end().String(); !strings.Contains(v, "rp_filter of eth1") {
		t.Errorf("doctor says\n%s", v)
	}

	n.mustApply(`{vips: [{address: 10.8.0.100, routes: [{to: default, via: 10.8.0.1, table: 100}], rules: [{from: 10.8.0.100, table: 100}]}], services: []}`, "apply", "-f", "-", "--force")
	says("198.51.100.7", "nothing is wrong")
	if v := n.consult(0).end().String(); strings.Contains(v, "rp_filter") {
		t.Errorf("doctor says\n%s", v)
	}
}
