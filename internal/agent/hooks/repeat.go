package hooks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// A Repetition asks a director to run the hook of its present role in a group again.
type Repetition struct {
	Group string `json:"group"`
	Hook  string `json:"hook"` // empty: it only asks whether the group has hooks
}

// A request is a Repetition on its way to the roleRunner.
type request struct {
	hook   string
	result chan error
}

// RunAll implements api.Agent.RunHooks. The owner's hook runs only if all others have succeeded, unless q forces it.
func RunAll(ctx context.Context, node peers.Node, q api.HookRequest) ([]api.HookRun, error) {
	state := node.State()
	groups, owners := []string{api.DefaultGroup}, map[string]string{api.DefaultGroup: state.Active}
	for _, g := range state.Groups {
		groups, owners[g.Name] = append(groups, g.Name), g.Owner
	}
	if _, found := owners[q.Group]; found {
		groups = []string{q.Group}
	} else if q.Group != "" {
		return nil, api.NewProblem(api.Refused, fmt.Sprintf("there is no group %q with one owner; choose one of: %s", q.Group, strings.Join(groups, ", ")))
	}
	runs := []api.HookRun{}
	for _, group := range groups {
		runs = append(runs, runGroup(ctx, node, peers.Directors(state), group, owners[group], q.Force)...)
	}
	return runs, nil
}

// runGroup returns nothing if no director has hooks for the group. owner is an id.
func runGroup(ctx context.Context, node peers.Node, all []cluster.Member, group, owner string, force bool) (runs []api.HookRun) {
	mayHave := func(reply peers.Reply[bool]) bool { return reply.Result || reply.Err != nil }
	if !slices.ContainsFunc(peers.AskAll[bool](ctx, node, all, peers.RunHook, Repetition{Group: group}), mayHave) {
		return nil
	}
	run := func(on []cluster.Member, hook string) (worked bool) {
		worked = true
		for _, reply := range peers.AskAll[bool](ctx, node, on, peers.RunHook, Repetition{group, hook}) {
			one := api.HookRun{Group: group, Node: reply.Node, Hook: hook}
			switch {
			case reply.Err != nil:
				one.Error = reply.Err.Error()
			case !reply.Result:
				one.Error = "it has no hooks for this group; add them, and run there: ipvs-ha reload"
			}
			runs, worked = append(runs, one), worked && one.Error == ""
		}
		return worked
	}
	switch i := slices.IndexFunc(all, func(m cluster.Member) bool { return m.ID == owner }); {
	case i < 0:
		runs = append(runs, api.HookRun{Group: group, Hook: onActive, Error: "the group has no owner; see: ipvs-ha status"})
	case run(slices.Concat(all[:i], all[i+1:]), onStandby) || force:
		run(all[i:i+1], onActive)
	default:
		runs = append(runs, api.HookRun{Group: group, Node: all[i].Name, Hook: onActive, Error: "not run, because standby has not succeeded everywhere; repair that, or use --force"})
	}
	return runs
}

// Repeat answers peers.RunHook when the hook has ended. It returns false if the group has neither active nor standby.
func (h *Hooks) Repeat(ctx context.Context, q Repetition) (bool, error) {
	runners := h.runners()
	i := slices.IndexFunc(runners, func(r *roleRunner) bool { return r.group == q.Group })
	if own := h.settings.Get().Hooks.For(q.Group); i < 0 || len(own.Active)+len(own.Standby) == 0 {
		return false, nil
	}
	if q.Hook == "" {
		return true, nil
	}
	one := request{q.Hook, make(chan error, 1)}
	for requests := runners[i].requests; ; requests = nil {
		select {
		case requests <- one:
		case err := <-one.result:
			return true, err
		case <-ctx.Done():
			return true, errors.New("the hook has not ended in time, and may still be running; raise --timeout")
		}
	}
}

// repetition returns the call for a request.
func (r *roleRunner) repetition(hook string, stopping bool) (call, error) {
	r.reload()
	r.read()
	c := r.standby()
	if r.owns(r.group) {
		c = call{hook: onActive, event: r.role}
	}
	if c.hook != hook || stopping {
		return c, errors.New("its role is changing; try again")
	}
	c.event.Cause = "ipvs-ha hooks run"
	r.partial, r.started = progress{}, ""
	return c, nil
}
