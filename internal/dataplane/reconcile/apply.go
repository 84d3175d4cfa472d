package reconcile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxBatch is the number of changes that share one deadline. Between batches the loop applies a
// newer role. A kernel that takes 1 ms for each change needs 0.4 s for a batch. Each stage of a
// batch is one call of Kernel.Apply, and more than a few hundred changes in one call are not
// faster.
const maxBatch = 400

// applyResult is the outcome of a list of changes.
type applyResult struct {
	done      []ipvs.Change // changes that took effect
	refused   []fault.Fault
	failing   []ipvs.ServiceKey // services that the entries of refused belong to
	unapplied []ipvs.Change     // changes that were refused, not needed in this form, or not tried
	existing  bool              // the current stage edits objects that exist although the plan adds them
	conflict  bool              // an object existed or was missing, contrary to the plan
	stalled   bool              // the kernel stopped responding; some changes were not tried
}

// subjectOf returns the object that c changes.
func subjectOf(c ipvs.Change) fault.Subject {
	server, _ := c.Target()
	return fault.Subject{Service: c.Key, Server: server}
}

func (a *applyResult) refuse(c ipvs.Change, err error) {
	r := refusalOf(fault.Refused, c.Key.String(), err)
	if r.Subject = subjectOf(c); r.Server.IsValid() {
		r.Object += " destination " + r.Server.String()
	}
	a.refused = append(a.refused, r)
	a.failing = append(a.failing, c.Key)
}

// apply carries out changes, which are in the order of ipvs.Diff, and applies a newer role between
// batches. In each batch services come before destinations, so that it can skip the destinations of
// a service that the kernel refused.
func (l *Loop) apply(ctx context.Context, d Desired, changes []ipvs.Change) applyResult {
	var a applyResult
	missing := map[ipvs.ServiceKey]bool{}
	for len(changes) > 0 && ctx.Err() == nil && !a.stalled {
		batch := changes[:min(len(changes), maxBatch)]
		changes = changes[len(batch):]
		l.applyBatch(ctx, batch, missing, &a)
		if len(changes) > 0 {
			l.applyNewestRole(ctx, d)
		}
	}
	if len(changes) > 0 {
		a.refused = append(a.refused, refusalOf(fault.Kernel, "table", fmt.Errorf("the kernel did not respond within %s: %d changes were not tried", applyTimeout, len(changes))))
	}
	return a
}

// applyBatch carries out one batch. missing lists the services that could not be added.
func (l *Loop) applyBatch(ctx context.Context, batch []ipvs.Change, missing map[ipvs.ServiceKey]bool, a *applyResult) {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	for _, stage := range [][]ipvs.Op{
		{ipvs.AddService, ipvs.SetService},
		{ipvs.AddDestination, ipvs.SetDestination},
		{ipvs.DeleteDestination},
		{ipvs.DeleteService},
	} {
		var now []ipvs.Change
		for _, c := range batch {
			switch {
			case !slices.Contains(stage, c.Op):
			case missing[c.Key]:
				a.unapplied = append(a.unapplied, c)
			default:
				now = append(now, c)
			}
		}
		l.applyStage(ctx, now, missing, a)
	}
	a.stalled = ctx.Err() != nil
}

// applyStage carries out changes that do not depend on each other. It edits an object that should
// be added but exists, and treats an object that should be deleted but is missing as deleted.
func (l *Loop) applyStage(ctx context.Context, changes []ipvs.Change, missing map[ipvs.ServiceKey]bool, a *applyResult) {
	if len(changes) == 0 {
		return
	}
	var again []ipvs.Change
	errs := l.kernel.Apply(ctx, changes)
	for i, c := range changes {
		var err error
		if errs != nil {
			err = errs[i]
		}
		if err != nil {
			a.unapplied = append(a.unapplied, c)
		}
		switch {
		case err == nil && a.existing:
		case err == nil:
			a.done = append(a.done, c)
		case c.Op == ipvs.AddService && errors.Is(err, os.ErrExist):
			c.Op = ipvs.SetService
			again = append(again, c)
		case c.Op == ipvs.AddDestination && errors.Is(err, os.ErrExist):
			c.Op = ipvs.SetDestination
			again = append(again, c)
		case (c.Op == ipvs.DeleteService || c.Op == ipvs.DeleteDestination) && errors.Is(err, os.ErrNotExist):
			a.done = append(a.done, c)
		default:
			a.refuse(c, err)
			if c.Op == ipvs.AddService {
				missing[c.Key] = true
			}
		}
	}
	if len(again) > 0 {
		a.conflict, a.existing = true, true
		l.applyStage(ctx, again, missing, a)
		a.existing = false
	}
}
