package health

import (
	"net/netip"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health/pinged"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestKernelSilenceBehindARouter checks that silence counts only against hosts that have answered a ping.
func TestKernelSilenceBehindARouter(t *testing.T) {
	there := addNeighbour(t)
	const routes = `ip route add fd97::/64 via fd98::2
		ip neigh add 10.98.0.9 lladdr 02:00:00:00:00:09 dev near nud permanent`
	if out, err := exec.Command("sh", "-ec", routes).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	there(`ip addr add 10.97.0.2/32 dev far; ip addr add 10.97.0.3/32 dev far
		ip addr add fd97::1/128 dev far nodad; ip addr add fd97::2/128 dev far nodad
		nft 'add rule inet t in ip daddr 10.97.0.2 drop; add rule inet t in ip6 daddr fd97::2 drop'`)
	check := ipvs.Check{Name: "udp", UDP: &ipvs.UDPCheck{}, Interval: ipvs.Duration(300 * time.Millisecond), Timeout: ipvs.Duration(200 * time.Millisecond)}
	heard := []string{"10.97.0.1:514", "[fd97::1]:514", "10.97.0.3:515"} // the last one refuses its probes at once
	unheard := []string{"10.97.0.2:514", "[fd97::2]:514", "10.98.0.9:514"}
	work := Work{Checks: ipvs.Checks{check}}
	for _, server := range slices.Concat(heard, unheard) {
		work.Targets = append(work.Targets, TargetOf(check, ipvs.ServiceKey{}, netip.MustParseAddrPort(server)))
	}
	var memory pinged.Memory
	awaitStates := func(want pinged.State, servers []string) {
		t.Helper()
		for _, server := range servers {
			host := pinged.Host{Address: netip.MustParseAddrPort(server).Addr()}
			for changed := memory.Changed.Next(); memory.Of(host) != want; changed = memory.Changed.Next() {
				select {
				case <-changed:
				case <-time.After(time.Minute):
					t.Fatalf("%s has the state %d, want %d", server, memory.Of(host), want)
				}
			}
		}
	}
	p := run(t, Config{Pinged: &memory})
	p.Set(work)
	awaitStates(pinged.Answers, heard)
	awaitStates(pinged.Presumed, unheard)
	there("nft 'add rule inet t in ip daddr 10.97.0.0/24 drop; add rule inet t in ip6 daddr fd97::/64 drop'")
	awaitStates(pinged.Lost, heard)
	wrong := func(r Result) bool { return r.Passing != slices.Contains(unheard, r.Target.Address.String()) }
	await(t, p, func(all []Result) bool { return len(all) == len(work.Targets) && !slices.ContainsFunc(all, wrong) })

	if trace := p.Once(t.Context(), check, work.Targets[0]); trace.Passing || trace.Presumed {
		t.Errorf("a lost host: %+v", trace)
	}
	check.Mark, check.Timeout = 7, ipvs.Duration(2*time.Second) // a single probe, which a busy machine must not delay too long
	check.Interval = check.Timeout
	if trace := p.Once(t.Context(), check, work.Targets[0]); !trace.Passing || !trace.Presumed {
		t.Errorf("a path on which the host has never answered: %+v", trace)
	}
}
