package reconcile

import (
	"context"
	"errors"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// A director's internal services have one destination each, so their scheduler does not matter. If the kernel lacks
// it, they get one that the operator's services need anyway.

// standIn reports whether fits accepts one of the schedulers that the service with key k may have in place of its own.
func (d Desired) standIn(k ipvs.ServiceKey, fits func(scheduler string) bool) bool {
	if !k.IsInternal() || d.Written.Service(k) != nil {
		return false
	}
	tried := map[string]bool{"ovf": k != nudgeKey} // it limits the established connections, and nudges establish none
	for s := range d.Table.Services() {
		if s.Key.IsInternal() || tried[s.Scheduler] {
			continue
		}
		if tried[s.Scheduler] = true; fits(s.Scheduler) {
			return true
		}
	}
	return false
}

// withStandIn repeats c, which the kernel has refused with err, with other schedulers. It returns err unless one works.
func (l *Loop) withStandIn(ctx context.Context, d Desired, c ipvs.Change, err error) error {
	if !errors.Is(err, kernel.ErrNoScheduler) || c.Service == nil {
		return err
	}
	other := *c.Service
	c.Service = &other
	if d.standIn(c.Key, func(scheduler string) bool {
		other.Scheduler = scheduler
		return errors.Join(l.kernel.Apply(ctx, []ipvs.Change{c})...) == nil
	}) {
		return nil
	}
	return err
}

// undoesStandIn reports whether c would only take a stand-in scheduler from a service in have.
func (d Desired) undoesStandIn(c ipvs.Change, have ipvs.Table) bool {
	s := have.Service(c.Key)
	return c.Op == ipvs.SetService && s != nil && s.Flags == c.Service.Flags && s.Persistence == c.Service.Persistence &&
		d.standIn(c.Key, func(scheduler string) bool { return scheduler == s.Scheduler })
}

var nudgeKey = ipvs.ServiceAt(ipvs.TCP, ipvs.NudgeAddress)

// withoutNudge takes the faults of the nudge service out of refused, and returns a warning for them: the table works
// without that service.
func withoutNudge(refused []fault.Fault) (rest, warnings []fault.Fault) {
	ofNudge := func(f fault.Fault) bool { return f.Service == nudgeKey }
	i := slices.IndexFunc(refused, ofNudge)
	if i < 0 {
		return refused, nil
	}
	return slices.DeleteFunc(slices.Clone(refused), ofNudge), []fault.Fault{{
		Code: fault.NoPromptSync, Object: "prompt sync", Remedy: refused[i].Remedy,
		Message: "records may be 3 s late, because the kernel refuses the internal service: " + refused[i].Message,
	}}
}
