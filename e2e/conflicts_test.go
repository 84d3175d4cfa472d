package e2e_test

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestLastingConflicts adds the addresses of a running host as VIPs, and restarts a director with the name of the other.
func TestLastingConflicts(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	l := newLab(t, named("d1", "d2", "w3"), withoutServices, dualStack, slowly, withVIPs)
	d1, d2, witness := l.nodes[0], l.nodes[1], l.nodes[2]
	l.startAll()
	l.awaitLeader()
	l.net().Address(witness.ns, "eth0", "10.9.0.100/32", "2001:db8::100/128")
	witness.mustHA("vip", "add", "10.9.0.100", "2001:db8::100", "--force")
	shows := func(code string, holds func(api.Fault) bool) {
		t.Helper()
		l.await("the fault "+code, func() error {
			s, err := witness.status()
			found := slices.ContainsFunc(s.Faults, func(f api.Fault) bool { return f.Code == code && holds(f) })
			return unless(found && s.Outage() == nil, "%v, %v", s.Faults, err)
		})
	}
	shows("vip-contested", func(f api.Fault) bool { return f.More == 1 })
	if out := witness.mustHA("events"); strings.Contains(out, "announced the VIP") {
		t.Errorf("an answer counts as an announcement:\n%s", out)
	}

	d2.kill(syscall.SIGTERM)
	d2.name = "d1"
	d2.start()
	shows("same-name", func(f api.Fault) bool { return f.Severity == api.Attention })
	d1.awaitWords("status", "2 members are named d1")
	d1.awaitWords("transfer d1", "2 members are named d1")
	for _, command := range []string{"drain d1", "prefer d1 70", "turn --config " + d1.dir + ".yaml -- true"} {
		if out, code := d1.ha(strings.Fields(command)...); code == 0 || !strings.Contains(out, "give one of them another") {
			t.Errorf("%s: exit status %d: %s", command, code, out)
		}
	}
}
