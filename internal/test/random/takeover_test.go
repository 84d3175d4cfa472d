package random

import (
	"fmt"
	"slices"
	"syscall"
)

// If status --check has passed, the loss of the owner ends in service. Unlike served, this rule does not ask the model
// whether any director could serve.

// checkPromises reports whether a passing check says that a standby could take over. The manual names the exceptions,
// and no agent can know of a program that has not been tried, or of a firewall that it has not met.
func (r *run) checkPromises() bool {
	excused := func(h *host) bool {
		return h.drained != no && r.faulty(h) || h.standing == joining || h.broken && !h.startFailed()
	}
	hidden := slices.ContainsFunc(r.cuts, func(c cut) bool { return c.only == newConnections })
	return r.primary == nil && !hidden && !r.some(excused)
}

// checkPassed reports whether status --check passes on any member. It asks again, because a view waits for the members
// that are slow to answer, so the other verdicts may be from the first seconds of a fault.
func (v *view) checkPassed() bool {
	for h, verdict := range v.verdicts {
		if verdict.passes && h.verdict().passes {
			return true
		}
	}
	return false
}

// loseOwner takes the owner away in any manner, and holds status --check to its word.
func loseOwner(r *run) {
	h, promised := r.owner, r.promised
	if h == nil || !h.mortal() || h.paused {
		return
	}
	r.note("the owner %s is lost; status --check has promised a takeover: %t", h, promised)
	losses := []func(*host){
		r.powerOff,
		r.halt,
		func(h *host) { r.stop(h, syscall.SIGKILL) },
		func(h *host) { r.pause(h, true) },
		func(h *host) { r.cable(h, false) },
	}
	if r.has("track") && h.programUp {
		losses = append(losses, r.killProgram)
	}
	oneOf(r, losses...)(h)
	if promised {
		r.judgeFor(r.hold, answered("if status --check has passed, the loss of the owner ends in service"))
	} else {
		r.judge()
	}
}

// answered returns the rule that the client is served, sooner than a pause of the moves would end.
func answered(name string) rule {
	return rule{name, grace, func(_ *run, v *view) error {
		if v.answer == "" {
			return fmt.Errorf("the client gets nothing; owners: %v", v.owners)
		}
		return nil
	}}
}
