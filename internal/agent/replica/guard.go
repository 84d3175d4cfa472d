package replica

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/inherited"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A sequel is what a write looks after when its command is committed.
type sequel struct {
	moved   []netip.Addr // the addresses that will wait
	servers impact.NewServers
}

// guard returns what c, the command of w, does to traffic, and its sequel, or refuses it. It also sets
// c.Spared. It runs before the proposal, because it asks the directors, and because log entries must keep the meaning
// that they have in older releases.
func (r *Replica) guard(ctx context.Context, w api.Write, c *fsm.Command) (api.Plan, sequel, error) {
	before := r.machine.State()
	after, err := before.Preview(*c)

	// Most writes are edits that leave the VIPs alone. They need not ask the leader, unless they delete a server, whose
	// delay depends on the newest servers of its service.
	isDeletion := func(c ipvs.Change) bool { return c.Op == ipvs.DeleteDestination }
	isPlainEdit := len(w.Changes) > 0 && !slices.ContainsFunc(w.Changes, isDeletion)
	if err != nil || !isPlainEdit || !before.Table().SameVIPs(after.Table()) {
		if behind := r.awaitCommitted(ctx); behind != nil && !errors.Is(err, ipvs.ErrInvalid) {
			return api.Plan{}, sequel{}, reply.Problem(behind)
		}
		if now := r.machine.State(); now.Index() != before.Index() {
			before = now
			after, err = before.Preview(*c)
		}
	}
	if before.Answered(c.ID) { // a retry gets the first result
		return api.Plan{}, sequel{}, nil
	}
	if err != nil {
		return api.Plan{}, sequel{}, reply.Problem(err)
	}
	if err := r.admit(ctx, after); err != nil {
		return api.Plan{}, sequel{}, err
	}
	rehearsed := r.spare(ctx, *c, before, after, w.Cut, true)
	c.Spared, after = rehearsed.command.Spared, rehearsed.after
	if silent := r.checkDirectors(ctx, before, after); silent != "" {
		return api.Plan{}, sequel{}, api.NewProblem(api.Refused, "nothing was changed: "+silent)
	}
	ofRules, err := r.checkRules(ctx, *c, before.Effective().Merged(), after.Effective().Merged())
	if err != nil {
		return api.Plan{}, sequel{}, err
	}
	plan := r.foresee(ctx, before, after, w.Replace != nil && len(w.Only) == 0 && w.Wait == api.WaitAll)
	plan.Warnings = slices.Concat(ofRules, plan.Warnings)
	if w.Confirm != 0 {
		if why := r.unsafe(ctx, after, before); why != "" {
			plan.Warnings = append(plan.Warnings, api.Warning{Code: impact.LostPrimary, Message: "the automatic rollback will wait, so confirm or undo the change yourself; after it, " + why})
		}
	}
	if err := confine(w.Granted, before.Table(), after.Table(), plan); err != nil {
		return plan, sequel{}, err
	}
	var blocks []string
	for _, warning := range plan.Warnings {
		if warning.Blocks && !w.Force {
			blocks = append(blocks, warning.Message)
		}
	}
	if len(blocks) > 0 {
		return plan, sequel{}, api.NewProblem(api.Refused, strings.Join(blocks, "\n")+"\nnothing was changed; "+impact.ForceHint)
	}
	if _, isFile := c.Request.(fsm.Replace); isFile { // a restore has w.Replace too
		err = r.refuseUnasked(ctx, w, before.Table(), after.Table(), impact.Cutoffs(before.Table(), after.Table()))
	}
	if err == nil {
		err = limitVIPs(w, before.Table(), after.Table())
	}
	if err == nil && w.Rollback != nil {
		err = reply.Problem(before.CheckRollback(*w.Rollback, w.AllowDeletes))
	}
	if err != nil {
		return plan, sequel{}, err
	}
	plan.Leaving = rehearsed.leaving()
	plan.Warnings = append(plan.Warnings, r.breaks(ctx, rehearsed, plan.VIPs, w.Granted)...)
	plan.Warnings = append(plan.Warnings, inherited.Announce(ctx, r.node, before.Table(), after.Table())...)
	return plan, sequel{after.Regrouped(before), impact.FindNewServers(before.Table(), after)}, nil
}
