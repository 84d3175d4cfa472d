package track

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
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
	return health.New(c), health.Work{Checks: ipvs.Checks{check}, Targets: []health.Target{target}, Undamped: map[health.Target]bool{target: o.Primary || o.Invert || o.OwnerOnly}}
}

// probe watches an object with a prober of its own.
func (t *Tracker) probe(ctx context.Context, e *entry) {
	config := t.probes
	var hint loopbackHint
	config.Attempted = func(a health.Attempt) {
		var problem string
		if !a.Passed {
			problem = e.failure(a.Reason)
		}
		if !a.Passed && !e.Invert && a.Remedy == "" {
			a.Remedy = hint.remedy(e.Address)
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		t.record(e, attempt{sight: sight{problem: e.outcome(problem), remedy: a.Remedy}, began: a.Began, decisive: a.Decisive, heldBack: a.HeldBack})
	}
	prober, work := newProber(config, e.Object)
	prober.Set(work)
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { t.watchMissing(ctx, e, prober) })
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

// watchMissing looks for probes without a result, which nothing signals.
func (t *Tracker) watchMissing(ctx context.Context, e *entry, prober *health.Prober) {
	for notify.Sleep(ctx, min(time.Duration(e.Check.Interval), time.Second)) {
		for _, m := range prober.Status().Missing {
			t.setMissing(e, m)
		}
	}
}
