package replica

import (
	"context"
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/census"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// limitAgain repeats the limits on removed VIPs for c, the command of w, if another write has changed the VIPs of the table
// that guard has seen. Asking the directors and staging a large table can take seconds.
func (r *Replica) limitAgain(ctx context.Context, w api.Write, c fsm.Command, guarded ipvs.Table) error {
	if len(w.Changes) > 0 || w.IfRevision != nil { // an edit names what it removes, and fsm checks the revision
		return nil
	}
	if err := r.awaitCommitted(ctx); err != nil {
		return err
	}

	before := r.machine.State()
	if before.Table().SameVIPs(guarded) || before.Answered(c.ID) {
		return nil
	}
	after, err := before.Preview(c)
	if err != nil {
		return err
	}

	if _, isFile := c.Request.(fsm.Replace); isFile {
		if err := r.refuseUnasked(ctx, w, before.Table(), after.Table(), nil); err != nil {
			return err
		}
	}
	return limitVIPs(w, before.Table(), after.Table())
}

// refuseUnasked refuses a table file that removes what its author may not have thought of, unless w allows that. It
// asks the directors for the clients of cutoffs.
func (r *Replica) refuseUnasked(ctx context.Context, w api.Write, before, after ipvs.Table, cutoffs []impact.Cutoff) error {
	missing := impact.MissingKeys(before, after, *w.Replace)
	if len(missing)+len(cutoffs) == 0 {
		return nil
	}

	allowance := impact.Allowance(before, after, *w.Replace)
	if w.AllowDeletes != nil && *w.AllowDeletes >= allowance {
		return nil
	}

	if warnings := append(missing, r.lostClients(ctx, before, cutoffs)...); len(warnings) > 0 {
		return impact.NeedsAllowance(warnings, allowance)
	}
	return nil
}

// lostClients asks the directors which cutoffs in table lose recent clients.
func (r *Replica) lostClients(ctx context.Context, table ipvs.Table, cutoffs []impact.Cutoff) []api.Warning {
	ctx, cancel := context.WithTimeout(ctx, askLimit(ctx))
	defer cancel()
	return impact.LostClients(cutoffs, census.Recent(ctx, r.node, table, cutoffs))
}

// limitVIPs applies the limit on deletions to a write that removes VIPs. fsm counts only services, and only in a new
// table, and its refusal names no address.
func limitVIPs(w api.Write, before, after ipvs.Table) error {
	if change := impact.VIPs(before, after); change == nil || len(change.Removed) == 0 {
		return nil
	}

	lost, services := impact.Deleted(before, after), w.Only.Count(before)
	var limit fsm.LossLimit
	switch {
	case w.AllowDeletes != nil:
		limit.Services = *w.AllowDeletes
	case w.Rollback != nil && (len(after.AllVIPs()) == 0 || after.Len() == 0 && before.Len() > 0): // may take nothing away
	case w.Rollback != nil, w.Replace == nil:
		return nil
	default:
		limit = lost.DefaultLimit(*w.Replace)
	}
	switch {
	case !lost.Exceed(limit, services):
		return nil
	case len(lost.VIPs) > 0:
	case w.Rollback != nil && after.Len() == 0:
		return nil // CheckRollback refuses it
	case w.Rollback == nil:
		return api.NewProblem(api.Refused, fmt.Sprintf("%v\n%s", limit.Refusal(before, after, w.Only), impact.Threatened(lost.Used)))
	}
	return api.NewProblem(api.Refused, fmt.Sprintf("the new table would remove %s, so nothing was changed; %s", lost.Of(services), impact.AllowanceHint(lost.Total())))
}
