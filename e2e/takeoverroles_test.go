package e2e_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestWaitingGroupsStartOnTheirHolders takes over an active/active pair, in which each address is on the director that
// the cluster would not choose.
func TestWaitingGroupsStartOnTheirHolders(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	const first, second = "10.9.0.100", "10.9.0.101"
	l := newLab(t, aPair, withoutServices, slowly, withVIPs)
	l.startAll()
	elected := l.awaitLeader()
	other := l.others(elected)[0]
	l.net().Address(other.ns, "eth0", first+"/32")
	l.net().Address(elected.ns, "eth0", second+"/32")
	elected.mustHA("vip", "add", first)
	elected.mustHA("vip", "add", second, "--group", "b", "--prefer", other.name, "--failback", "1s")

	owns := func(n *node, group string, waits bool) {
		t.Helper()
		l.await(fmt.Sprintf("group %s on %s (waiting: %v)", group, n.name, waits), func() error {
			s, err := n.status()
			owner := s.Owner(group)
			return unless(owner != nil && owner.Node == n.name && owner.VIPsWait == waits, "%+v, %v", owner, err)
		})
	}
	owns(other, api.DefaultGroup, true)
	owns(elected, "b", true)
	l.await("a failback that is held up", func() error {
		out, _ := elected.ha("status")
		return unless(strings.Contains(out, "the VIPs wait for another program"), "%s", out)
	})

	elected.mustHA("drain", other.name)
	owns(elected, api.DefaultGroup, true)
	elected.mustHA("undrain", other.name)
	owns(other, api.DefaultGroup, true)

	l.run("ip", "-n", other.ns, "addr", "del", first+"/32", "dev", "eth0")
	owns(other, api.DefaultGroup, false)
	l.run("ip", "-n", elected.ns, "addr", "del", second+"/32", "dev", "eth0")
	owns(other, "b", false) // by the failback
}
