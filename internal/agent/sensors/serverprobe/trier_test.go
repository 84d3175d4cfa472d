package serverprobe

import (
	"context"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

func TestTrierBoundsItsProbesAndItsTime(t *testing.T) {
	director := netip.MustParseAddrPort("10.9.0.12:80")
	trials := slices.Repeat([]impact.Trial{{Server: netip.MustParseAddrPort("10.9.0.21:80")}}, impact.MaxTrials)
	trials[0].Server = director

	for name, c := range map[string]struct {
		each, all time.Duration
		probes    int32
	}{
		"working servers": {time.Millisecond, 4 * time.Millisecond, impact.MaxTrials - 1},
		"absent servers":  {quickDial, quickDial, maxTrying},
		"probes hang":     {time.Hour, quickTime, maxTrying},
	} {
		synctest.Test(t, func(t *testing.T) {
			var probes atomic.Int32
			trier := NewTrier(func() []netip.Addr { return []netip.Addr{director.Addr()} })
			trier.try = func(ctx context.Context, p Probe) impact.Outcome {
				probes.Add(1)
				select {
				case <-time.After(c.each):
				case <-ctx.Done():
				}
				return impact.Outcome{Message: p.Addr.String()}
			}

			began := time.Now()
			outcomes, err := trier.Try(t.Context(), trials)
			if took := time.Since(began); err != nil || took != c.all || probes.Load() != c.probes {
				t.Fatalf("%s: %d probes in %s, error %v", name, probes.Load(), took, err)
			}
			if outcomes[0].Message != "" || outcomes[1].Message != "10.9.0.21:80" {
				t.Errorf("%s: a director and a server have the outcomes %+v", name, outcomes[:2])
			}
			if _, err := trier.Try(t.Context(), slices.Concat(trials, trials)); err == nil {
				t.Errorf("%s: too many trials are accepted", name)
			}
		})
	}
}
