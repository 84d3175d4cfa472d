package track

import (
	"slices"
	"time"
)

// A rest is a state in which a hook may find a program that does not run. The values are stored.
type rest string

const (
	// restStopped is the state from which every hook can start a program. It includes a unit that has failed.
	restStopped rest = "stopped"
	restMissing rest = "missing"
	restMasked  rest = "masked"
	restInvalid rest = "invalid"
	// restDead is a unit that is active although its program has ended.
	restDead rest = "dead"
	// restUnseen stands for the next state in which a standby finds the program.
	restUnseen rest = "unseen"
)

func (r rest) unloadable() bool { return r == restMissing || r == restMasked || r == restInvalid }

// A memory says how the starts of a program with OwnerOnly have ended on this host. Nobody can tell from a unit's state
// what a hook will make of it: a script may create the unit, unmask it or restart it. So only the outcome of a start as the
// owner counts, for the director and against it. A standby therefore looks ready if no start has been tried since its
// program broke, or if the hook standby has stopped the unit before its restart could fail.
type memory struct {
	// FailedIn is the state in which the last start as the owner has left a program that did not come up. It is empty if
	// the program did, or if an operator has reported a repair.
	FailedIn rest `json:"failed_in,omitempty"`
	// DiedYoung says that the program has ended just after its last start.
	DiedYoung bool `json:"died_young,omitempty"`
	// StartsFrom has the states from which the hook has started the unit.
	StartsFrom []rest `json:"starts_from,omitempty"`
	// Presumed is the state in which the unit rests, if the agent has missed all its starts. That happens if it was
	// already running when it was first tracked, or if an older release has started it. See Config.MayPrepare.
	Presumed rest `json:"presumed,omitempty"`
	// Passed is all that is stored of an object that is Required; see passKey.
	Passed bool `json:"passed,omitempty"`
}

func (m memory) equal(o memory) bool {
	return m.FailedIn == o.FailedIn && m.DiedYoung == o.DiedYoung && m.Presumed == o.Presumed && m.Passed == o.Passed && slices.Equal(m.StartsFrom, o.StartsFrom)
}

func (m memory) proves(r rest) bool { return slices.Contains(m.StartsFrom, r) }

// presumes is false for a dead unit, which no hook leaves behind on purpose.
func (m memory) presumes(r rest) bool {
	return r.unloadable() && (m.Presumed == r || m.Presumed == restUnseen)
}

// fail records a start that has failed. It keeps StartsFrom, which holds again after the repair.
func (m *memory) fail(in rest) { m.FailedIn, m.Presumed = in, "" }

// cameUp records that a unit runs on the owner. from is empty if the agent has not seen the hook start it.
func (m *memory) cameUp(from rest, mayPrepare bool) {
	if from != "" && !m.proves(from) {
		m.StartsFrom = append(slices.Clip(m.StartsFrom), from)
	}

	m.Presumed = ""
	if len(m.StartsFrom) == 0 && mayPrepare {
		m.Presumed = restUnseen
	}
}

// learn applies a change to the memory of e, and has it stored. The caller holds t.mu.
func (t *Tracker) learn(e *entry, change func(*past)) {
	before := e.past.memory
	change(e.past)
	if !before.equal(e.past.memory) {
		t.learned.Send()
		t.changed.Tell()
	}
}

// learnAsOwner adds the last attempt at an entry with OwnerOnly. starting says that it fell into the time for the start.
//
// It does not wait for the end of the tenure, which a host that loses its power never sees.
func (t *Tracker) learnAsOwner(e *entry, starting bool) {
	s, tried := e.last.sight, t.tried(e)
	t.learn(e, func(p *past) {
		// A failure that the unit had as a standby counts only if it outlasts the hook.
		refused := s.failedStart && (!p.lastFailed || tried && t.startHasFailed(e))
		neverUp := tried && !t.excused(e) && e.cause != "" && e.until.IsZero()
		p.lastFailed = s.failedStart
		p.restarting = !e.until.IsZero() && s.inTransit()
		if !starting { // the hook takes the unit through other states
			p.rest = s.rest()
		}

		switch {
		case refused, neverUp:
			p.fail(s.rest())
		case s.problem != "":
		case e.until.Sub(e.since) >= restartTime: // one that fails just after its start may pass for a moment
			p.FailedIn = ""
		}

		if s.problem == "" && !t.excused(e) && !t.young(e) {
			p.DiedYoung = false
		}
		if s.problem == "" && e.Unit != "" {
			p.cameUp(p.rest, t.mayPrepare(e.Object))
		}
	})
}

// young reports whether the program of e has not worked for startTime after its hook.
func (t *Tracker) young(e *entry) bool {
	counting, _ := t.due(e)
	return slices.ContainsFunc(counting, func(group string) bool { return e.until.Sub(t.owned[group].Ended) < startTime })
}

// judgeStart remembers whether the program of e has come up in the tenure that is ending. One that ends just after its
// start may have crashed by chance, so that counts only the second time in a row.
func (t *Tracker) judgeStart(e *entry) {
	counting, _ := t.due(e)
	young := t.young(e)
	t.learn(e, func(p *past) {
		switch cameUp := !e.until.IsZero(); {
		case cameUp && e.last.problem == "":
			p.FailedIn, p.DiedYoung = "", false
		case len(counting) == 0 || !t.tried(e) || e.cause == "":
		case !cameUp, young && p.DiedYoung:
			p.fail(e.last.rest())
		default:
			p.DiedYoung = young
		}
	})
}

// learnAsStandby adds a look that follows another. The only failure that it counts is that of a restart which dates from
// the tenure. A program that needs the VIPs cannot start on a standby, as when its unit is enabled and the host boots.
func (p *past) learnAsStandby(before, now standbyLook) {
	state := now.rest()
	p.rest, p.lastFailed = state, now.failedStart

	runs := state == "" && time.Since(now.since) >= restartTime
	reset := before.awaitsReset() && now.stopped
	installed := p.FailedIn.unloadable() && !p.proves(p.FailedIn) && state == restStopped && now.stopped
	if runs || reset || installed {
		p.FailedIn = ""
	}

	switch {
	case p.restarting && now.failedStart:
		p.fail(state)
		p.restarting = false
	case runs, now.stopped, now.failed:
		p.restarting = false
	}

	if p.Presumed == restUnseen && state != "" && now.lasts() { // the hook standby may take several steps
		p.Presumed = state
	}
}

// ForgetFailedStarts makes this director count as able to start the programs of a group again.
func (t *Tracker) ForgetFailedStarts(group string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		if e.failing.CountsFor(group) {
			t.learn(e, func(p *past) { p.FailedIn, p.DiedYoung = "", false })
		}
	}
}
