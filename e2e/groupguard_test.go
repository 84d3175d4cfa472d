package e2e_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestMistakenGroups tries groups that cannot work on the hosts of the directors.
func TestMistakenGroups(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	t.Parallel()
	l := newLab(t, threeNodes, slowly)
	for i, n := range l.nodes {
		n.config = `vip: {interface: eth0, allow: [10.9.0.0/24, 192.0.2.0/24, "2001:db8::/32"` + []string{", 203.0.113.0/24", "", ""}[i] + "]}\n"
	}
	n, odd := l.nodes[0], l.nodes[1]
	l.net().Address(odd.ns, "eth0", "192.0.2.129/25", "2001:db8:1::1/64")
	l.net().Address(odd.ns, "lo", "192.0.2.9/32")
	l.startAll()
	l.awaitLeader()
	table := func(vip, server string) string {
		services := ""
		if server != "" {
			services = fmt.Sprintf(`{service: "tcp://%s:80", scheduler: mh, checks: [tcp], destinations: [{address: "%s:80", forward: tunnel}]}`, vip, server)
		}
		return fmt.Sprintf("groups: {edge: {vips: [%q], everywhere: true}}\nservices: [%s]", vip, services)
	}
	// A director may answer too late on a busy machine.
	await := func(table, words string) (out string) {
		t.Helper()
		l.await(words, func() error {
			out, _ = n.haInput(table, "plan", "-f", "-")
			return unless(strings.Contains(out, words) && !strings.Contains(out, "not checked"), "%s", out)
		})
		return out
	}
	for _, c := range []struct {
		vip, server, words string
		refused            bool
	}{
		{"198.51.100.6", "", "no director can take the address (d1, d2, d3: it is outside vip.allow", true},
		{"10.9.0.100", "", "d1, d2, d3: it is in the subnet 10.9.0.0/24 of eth0", true},
		{"10.9.0.13", "", "the own address of d3", true},
		{"192.0.2.200", "", "cannot work on every director (d2: it is in the subnet 192.0.2.128/25 of eth0", true},
		{"2001:db8:1::6", "", "d2: it is in the subnet 2001:db8:1::/64 of eth0", true},
		{"192.0.2.6", "192.0.2.129", "this is the director d2", true},
		{"203.0.113.6", "", "not every director can take the address (d2, d3: it is outside vip.allow", false},
		{"192.0.2.9", "", "another program has put the address on d2", false},
	} {
		if out := await(table(c.vip, c.server), c.words); strings.Contains(out, "--force") != c.refused {
			t.Errorf("%s: refused should be %t:\n%s", c.vip, c.refused, out)
		}
	}
	if out, code := n.haInput(table("10.9.0.13", ""), "apply", "-f", "-"); code != 1 || !strings.Contains(out, "the own address of d3") {
		t.Errorf("apply: exit %d:\n%s", code, out)
	}
	if out := await(table("192.0.2.6", "10.9.0.21"), "192.0.2.6"); strings.Contains(out, "warning") {
		t.Errorf("a correct table:\n%s", out)
	}
	if !l.vipOnly {
		l.net().Sysctl(odd.ns, "net.ipv4.vs.backup_only=1")
		await(table("192.0.2.6", ""), "cannot work on every director (d2: with the sysctl net.ipv4.vs.backup_only")
	}
}
