package e2e_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestNATPool: flows survive when one source address becomes three, when the service's own address leaves the pool,
// and a transfer after each. Each server sees each address.
func TestNATPool(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	const pools = `"2001:db8::100", "2001:db8::101", "2001:db8::102"`
	s := newLab(t, aPair, sourceNAT, slowly)
	first := s.startWith(natTable)
	held := s.openFlows(48)
	during := func(what string, change func()) {
		stop := s.keepDrawing(20 * time.Millisecond)
		change()
		young, err := stop()
		held = slices.Concat(held, young, s.openFlows(192))
		if _, lost := netlab.Lost(held, deadAfter); err != nil || len(lost) > 0 {
			s.fail("%s: new flows: %v; lost flows: %v", what, err, lost)
		}
		t.Logf("%s: all %d flows work, and %d began meanwhile", what, len(held), len(young))
	}
	v4, v6 := "["+strings.ReplaceAll(pools, "2001:db8::", "10.9.0.")+"]", "["+pools+"]"
	table := strings.NewReplacer("auto, "+natServers, v4+", "+natServers, "auto, "+natServers6, v6+", "+natServers6,
		"[10.9.0.101]", v4, `["2001:db8::101"]`, v6).Replace(natTable)
	during("growth", func() { first.mustApply(table, "apply", "-f", "-") })
	heir := s.others(s.awaitOwners(api.DefaultGroup)[api.DefaultGroup])[0]
	during("transfer", func() { heir.mustHA("transfer", heir.name) })
	without := strings.NewReplacer(`"10.9.0.100", `, "", `"2001:db8::100", `, "").Replace(table)
	during("a source leaves, but stays a VIP", func() { heir.mustApply(without, "apply", "-f", "-") })
	s.awaitOwners(api.DefaultGroup)
	during("transfer back", func() { s.others(heir)[0].mustHA("transfer", s.others(heir)[0].name) })

	s.programs.mu.Lock()
	defer s.programs.mu.Unlock()
	got, want := map[natSource]bool{}, map[natSource]bool{}
	for seen := range s.programs.sources {
		got[natSource{server: seen.server, from: seen.from}] = true
	}
	for _, server := range s.natServers {
		for i := range 6 {
			want[natSource{server: server, from: natAddress(i/3, 100+i%3)}] = true
		}
	}
	if !maps.Equal(got, want) || len(s.programs.strays) > 0 {
		t.Errorf("the servers have seen %v, want %v; messages for other clients: %v", got, want, s.programs.strays)
	}
}
