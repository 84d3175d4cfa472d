package e2e_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/testenv"
)

// native means that the lab runs on this machine's own kernel, without emulation. Its directors
// then have no services, because that kernel may lack ip_vs.
var native = os.Getenv("IPVS_HA_NATIVE") != ""

// profiles are the timings for one network.
var profiles = []string{"rack", "fast", "lan"}

// tableOfVIPs returns a table without services.
func tableOfVIPs(vips ...string) string {
	table := "services: []\nvips:\n"
	for _, vip := range vips {
		table += fmt.Sprintf("  - {address: %q}\n", vip)
	}
	return table
}

// newVIPCluster returns three directors that own the VIPs but have no services, so that they need no
// ip_vs.
func newVIPCluster(t testing.TB, profile string, vips ...string) cluster {
	t.Helper()
	c := newCluster(t, tableOfVIPs(vips...), profile)
	c.vipOnly = true
	c.addIPv6()
	if err := c.nodes[0].accepts(); err != nil {
		t.Fatal(err)
	}
	return c
}

// newWatchedVIPs starts a cluster of newVIPCluster with a VIP of each family, which are probed.
func newWatchedVIPs(t *testing.T, profile, fence string) *lab {
	t.Helper()
	c := newVIPCluster(t, profile, "10.9.0.100", "2001:db8::100")
	for _, n := range c.nodes {
		n.ownDisk()
		n.config = "vip: {interface: eth0, fence: " + fence + "}\n"
		n.nice = -10 // as in the systemd unit
	}
	c.start()
	c.probe = c.newProbe("10.9.0.100")
	c.probe6 = c.newProbeEvery(5*probeInterval, 2, "2001:db8::100", "eth0")
	c.probe6.awaitOwner(c.lab, "nobody")
	return c.lab
}

// TestOneOwnerInEachProfile injects the faults of TestOneOwner with each profile, on directors that
// have VIPs but no services. On a shared machine, it leaves out the faults that affect
// the whole machine.
func TestOneOwnerInEachProfile(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.NativeCampaign, testenv.Long)
	for _, profile := range profiles {
		t.Run(profile, func(t *testing.T) {
			for _, fence := range fences {
				t.Run(fence, func(t *testing.T) {
					chosen := faultsOf(fence, func(f fault) bool { return !native || !f.shared })
					oneOwner(t, "`"+profile+"`, "+fence+": ", chosen, func(t *testing.T) *lab { return newWatchedVIPs(t, profile, fence) })
				})
			}
		})
	}
}

// TestNoNeedlessMoveWithVIPs watches directors without services on a busy machine, for 12 s
// in each run. It logs which profiles fit that machine.
func TestNoNeedlessMoveWithVIPs(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.NativeCampaign, testenv.Long)
	n := runs(t)
	t.Run("lan", func(t *testing.T) {
		l := newWatchedVIPs(t, "lan", "auto")
		l.staysIn(busy, time.Duration(n)*12*time.Second)
		t.Logf("ipvs-ha timing check:\n%s", l.nodes[0].mustHA("timing", "check"))
	})
}
