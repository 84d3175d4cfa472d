package track

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/health"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// newProber returns a prober for o alone, and its work.
func newProber(c health.Config, o Object) (*health.Prober, health.Work) {
	check, address := o.Check, o.Address.Addr()
	check.Name = "track"
	if o.Invert {
		check.Rise, check.Fall = check.Fall, check.Rise
	}
	if zone := address.Zone(); zone != "" {
		check.Network, c.Networks = "zone", map[string]string{"zone": zone}
	}
	target := health.TargetOf(check, ipvs.ServiceKey{}, netip.AddrPortFrom(address.WithZone(""), o.Address.Port()))
	return health.New(c), health.Work{Checks: ipvs.Checks{check}, Targets: []health.Target{target}, Undamped: map[health.Target]bool{target: o.Primary || o.Invert}}
}

// probe watches an object with a prober of its own.
func (t *Tracker) probe(ctx context.Context, e *entry) {
	prober, work := newProber(t.probes, e.Object)
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { t.watchProbes(ctx, e, prober, work) })
	for { // it cannot start while the process lacks file descriptors
		err := prober.Run(ctx)
		if err == nil {
			return
		}
		if t.setUnknown(e, err.Error()); !notify.Sleep(ctx, time.Second) {
			return
		}
	}
}

// watchProbes turns the results of a prober into faults.
func (t *Tracker) watchProbes(ctx context.Context, e *entry, prober *health.Prober, work health.Work) {
	tick := time.NewTicker(min(time.Duration(e.Check.Interval), time.Second)) // nothing signals a missing result
	defer tick.Stop()
	prober.Set(work)
	for last := uint64(0); ; {
		changed := prober.Changed()
		var results []health.Result
		results, last = prober.Results(last)
		for _, r := range results {
			if r.Passing {
				t.set(e, e.outcome(""), 0)
			} else {
				t.set(e, e.outcome(e.failure(r.Reason)), 0)
			}
		}
		for _, m := range prober.Status().Missing {
			t.setUnknown(e, m.Reason)
			work.Again++ // the old result counts again only when a probe confirms it
			prober.Set(work)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-tick.C:
		}
	}
}
