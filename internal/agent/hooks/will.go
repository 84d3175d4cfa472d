package hooks

import (
	"context"
	"reflect"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// A deposit is the standby hook that the checker runs if this agent is killed.
type deposit struct {
	will   command.Will
	revoke func()
}

// insure keeps a deposit while something may be left to undo, if a program follows the VIPs.
func (r *roleRunner) insure(needed bool) {
	var will command.Will
	if needed && follows(r.cfg) {
		c := call{hook: onStandby, event: r.role}
		c.event.Cause = "the agent was killed"
		will = command.Will{Args: r.arguments(c), Env: r.environment(r.variables(c)...), Timeout: r.hooks().Timeout}
		for _, one := range r.hooks().Of(onStandby) {
			will.Names = append(will.Names, configs.CommandName(one))
		}
	}
	if reflect.DeepEqual(will, r.deposit.will) {
		return
	}
	if r.deposit.revoke != nil {
		defer r.deposit.revoke()
	}
	r.deposit = deposit{will: will}
	if len(will.Names) == 0 {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	revoked := make(chan struct{})
	r.deposit.revoke = func() { cancel(); <-revoked }
	go func() {
		defer close(revoked)
		for again := true; again; again = notify.Sleep(ctx, poll) { // the checker may restart
			r.checker.Deposit(ctx, will)
		}
	}()
}
