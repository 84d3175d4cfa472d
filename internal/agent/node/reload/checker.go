package reload

import (
	"context"
	"maps"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// A checkerWatch is what the checker has last said about the commands in effect.
type checkerWatch struct {
	socket stamp                 // at that time; each start of the checker changes it
	answer *command.Confirmation // nil: no checker has answered
}

// confirm tells a checker that has started since the last call which commands are in effect. With always, it tells any
// checker. It reports whether the answer may have changed.
func (r *Reloader) confirm(ctx context.Context, always bool) bool {
	if r.c.Checker == nil {
		return false
	}
	running, before := r.c.Settings.Get(), r.checker
	socket := stampOf(running.Checks.Socket)
	if socket == before.socket && !always {
		return false
	}
	r.checker = checkerWatch{socket: socket}
	if !socket.missing {
		ctx, cancel := context.WithTimeout(ctx, checkerTimeout)
		defer cancel()
		if answer, err := r.c.Checker.Confirm(ctx, running.Commands()); err == nil {
			r.checker.answer = &answer
		} else {
			r.checker.socket = stamp{} // it may not be listening yet
		}
	}
	return before.answer != nil || r.checker.answer != nil
}

// fault returns the fault of a change in file that the checker has applied by itself, or would at its restart.
func (w checkerWatch) fault(name string, running, file configs.Config, unread error) *fault.Fault {
	inEffect, inFile := running.Commands(), file.Commands()
	if len(inEffect) == 0 {
		return nil
	}
	maps.DeleteFunc(inFile, func(name string, _ []string) bool { return inEffect[name] == nil })
	f := fault.Fault{Code: fault.CheckerCommands, Remedy: "undo the change, or run there: ipvs-ha reload"}
	if running.VIP.Attach.On() && touches(changedKeys(running, file), "vip.attach") && unread == nil {
		f.Remedy = "undo the change, or run there: ipvs-ha turn -- systemctl restart ipvs-ha"
	}
	switch {
	case unread == nil && file.Checks.Socket != running.Checks.Socket:
		f.Message = name + " has another checks.socket, so the agent would lose the checker when that restarts"
		f.Remedy = "undo the change, or run there: ipvs-ha turn -- systemctl restart ipvs-ha-checker ipvs-ha"
	case w.answer == nil || unread == nil && maps.EqualFunc(inEffect, inFile, slices.Equal):
		return nil
	case w.answer.Lacks > 0:
		f.Message = "the checker has started with changes in " + name + " that the agent has not applied, and lacks commands that are in effect"
	case !w.answer.Remembers && unread == nil: // a mistake has a fault of its own
		f.Message = name + " changes commands that are in effect, and the checker would lose them when it restarts: it cannot write its file"
	default:
		return nil
	}
	return &f
}
