package track

import (
	"context"
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/health"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// missingEvery is the interval at which the tracker looks for probes without a result.
const missingEvery = time.Second

// watchProbes turns the results of the prober into faults.
func (t *Tracker) watchProbes(ctx context.Context) {
	var work health.Work
	objects := map[health.Target]Object{}
	for i, o := range t.probed {
		check := o.Check
		check.Name = fmt.Sprintf("track%02d", i)
		target := health.TargetOf(check, ipvs.ServiceKey{}, o.Address)
		objects[target] = o
		work.Checks, work.Targets = append(work.Checks, check), append(work.Targets, target)
	}
	t.prober.Set(work)
	tick := time.NewTicker(missingEvery)
	defer tick.Stop()
	missing := map[string]bool{} // objects
	for last := uint64(0); ; {
		changed := t.prober.Changed()
		var results []health.Result
		results, last = t.prober.Results(last)
		for _, r := range results {
			o := objects[r.Target]
			f := fault.Fault{Code: o.code(), Lag: o.lag()}
			if !r.Passing {
				f.Message = o.failure(r.Reason)
			}
			t.set(key{object: o.String()}, f)
		}
		missing = t.noteMissing(objects, missing)
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-tick.C:
		}
	}
}

// noteMissing reports one object for each reason why probes have no result. before holds the objects that
// the last call returned.
func (t *Tracker) noteMissing(objects map[health.Target]Object, before map[string]bool) (now map[string]bool) {
	now = map[string]bool{}
	for _, m := range t.prober.Status().Missing {
		o := objects[m.Example].String()
		now[o] = true
		t.set(key{o, true}, fault.Fault{Code: fault.TrackedUnknown, Message: "the state of " + o + " is unknown: " + m.Reason})
	}
	for o := range before {
		if !now[o] {
			t.set(key{o, true}, fault.Fault{})
		}
	}
	return now
}
