package e2e_test

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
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

// startWatchedVIPs starts three directors without services. They have a VIP of each family, which are probed.
func startWatchedVIPs(t *testing.T, profile, fence string) *lab {
	t.Helper()
	c := newLab(t, threeNodes, onlyVIPs(pairVIP, pairVIP6), withProfile(profile), withFence(fence), separateDisks, withNice(-10))
	c.start()
	c.probe = c.newProbe("10.9.0.100")
	c.probe6 = c.newProbeEvery(5*probeInterval, 2, "2001:db8::100", "eth0")
	c.probe6.awaitOwner(c, "nobody")
	return c
}

// TestOneOwnerInEachProfile injects the faults of TestOneOwner with each profile, on directors that have VIPs but no
// services. A busy machine stalls for longer than a short lease, so the faults that must move nothing need a calm one.
func TestOneOwnerInEachProfile(t *testing.T) {
	once := []string{"rack bpf", "fast nft", "fast bpf stays"} // TestOneOwner has lan
	for _, profile := range profiles {
		t.Run(profile, func(t *testing.T) {
			for _, fence := range fences {
				for name, place := range map[string]testenv.Requirement{fence: testenv.Netns, fence + " stays": testenv.Calm} {
					t.Run(name, func(t *testing.T) {
						testenv.Need(t, place, testenv.NativeCampaign)
						if profile == "rack" && paced() {
							testenv.Skip(t, "only in make campaign-native, because an emulator is too slow for a lease of 30 ms")
						}
						fullUnless(t, slices.Contains(once, profile+" "+name))
						chosen := faultsOf(fence, func(f fault) bool { return !f.shared && f.stays == (place == testenv.Calm) })
						oneOwner(t, "`"+profile+"`, "+fence+": ", chosen, func(t *testing.T) *lab { return startWatchedVIPs(t, profile, fence) })
					})
				}
			}
		})
	}
}

// TestNoNeedlessMoveWithVIPs watches directors without services on a busy machine, for 12 s
// in each run. It logs which profiles fit that machine.
func TestNoNeedlessMoveWithVIPs(t *testing.T) {
	testenv.Need(t, testenv.Calm, testenv.NativeCampaign)
	n := runs(t)
	t.Run("lan", func(t *testing.T) {
		l := startWatchedVIPs(t, "lan", "auto")
		l.staysIn(busy, time.Duration(n)*12*time.Second)
		t.Logf("ipvs-ha timing check:\n%s", l.nodes[0].mustHA("timing", "check"))
	})
}
