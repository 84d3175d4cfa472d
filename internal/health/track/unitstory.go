package track

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// promptRestart is the longest RestartSec that is over before anyone reads about it.
const promptRestart = time.Second

// Sequels that may turn out to be wrong.
const (
	restarted   = "systemd restarted it"
	keepsTrying = "systemd keeps trying"
)

// A unitStory tells what has happened to a unit since it was last active. systemd forgets why a program has ended as
// soon as it starts it again, and its states, such as "activating", tell an operator nothing.
type unitStory struct {
	ran bool
	// end says how the program has ended, start how a start has failed since, and sequel what systemd does about either.
	end, start, sequel string
	// waits means that systemd was about to restart the unit at the last look.
	waits bool
}

// with returns the story after one more look.
func (t unitStory) with(s unitState) unitStory {
	if s.active() {
		return unitStory{ran: true}
	}
	d, untold := s.details, t.end == "" && t.start == ""
	switch {
	case untold && s.JobType == "stop":
		t.end = "was stopped"
	case untold && s.JobType == "restart" && d.result == "" && s.SubState != "auto-restart":
		t.end = "was stopped for a restart"
	case d.result == "", d.result == "start-limit-hit" && !untold:
	case d.result != "success" && d.failedStart():
		// The attempt that meets the start limit runs no program, and so says less than the one before it.
		if problem := d.startProblem(); problem != "" || t.start == "" {
			t.start = "failed to start" + problem
		}
	case untold:
		t.end = d.end()
	}
	waits := s.SubState == "auto-restart"
	rests := s.ActiveState == "inactive" && s.JobType == ""
	switch {
	case s.JobType == "stop", rests:
		if t.waits || t.sequel == keepsTrying {
			t.sequel = ""
		}
	case waits && t.start != "":
		t.sequel = keepsTrying
	case waits && d.restartDelay > promptRestart:
		t.sequel = "systemd will restart it"
	case waits, t.waits && t.start == "" && s.ActiveState == "activating":
		t.sequel = restarted
	case s.ActiveState == "failed" && d.atStartLimit(t.sequel != ""):
		t.sequel = "systemd gave up restarting it"
	}
	t.waits = waits
	return t
}

// tell returns the story of a unit in that state, to follow the unit's name. With ownerOnly, the hook standby may stop the
// unit before its restart.
func (t unitStory) tell(s unitState, ownerOnly bool) string {
	text := cmp.Or(t.end, t.start)
	switch {
	case t.end != "" && t.start != "":
		text = t.end + ", then " + t.start
	case text != "":
	case s.ActiveState == "failed":
		text = "has failed"
	case t.ran:
		text = "has stopped"
	case s.ActiveState == "activating":
		text = "is starting"
	default:
		text = "is not running"
	}
	if premature := ownerOnly && t.waits && t.sequel == restarted; t.sequel != "" && !premature {
		text += ", and " + t.sequel
	}
	return text
}

// passedOnSignal reports whether the exit status is 128 plus a signal, as shells and master processes pass on the one
// that killed their child.
func (d unitDetails) passedOnSignal() bool { return d.mainStatus > 128 && d.mainStatus <= 128+64 }

// signal returns the signal that has ended the main process, or 0.
func (d unitDetails) signal() unix.Signal {
	switch {
	case d.mainCode != 0 && d.mainCode != mainExited:
		return unix.Signal(d.mainStatus)
	case d.passedOnSignal():
		return unix.Signal(d.mainStatus - 128)
	}
	return 0
}

// end says how a program has ended by itself.
func (d unitDetails) end() string {
	crashes := []unix.Signal{unix.SIGSEGV, unix.SIGABRT, unix.SIGBUS, unix.SIGILL, unix.SIGFPE, unix.SIGSYS, unix.SIGTRAP}
	switch signal := d.signal(); {
	case d.result == "oom-kill":
		return "ran out of memory"
	case d.result == "watchdog":
		return "hung until its watchdog killed it"
	case d.result == "start-limit-hit":
		return "was started too often"
	case slices.Contains(crashes, signal):
		return "crashed (" + unix.SignalName(signal) + ")"
	case signal != 0:
		return "was killed"
	case d.mainCode == mainExited:
		return fmt.Sprint("exited with status ", d.mainStatus)
	case d.result == "success":
		return "has stopped"
	}
	return "has failed"
}

// startProblem returns what is known of a failed start, to follow those words. The main process may be one of an earlier start.
func (d unitDetails) startProblem() string {
	switch {
	case d.result == "timeout":
		return " in time"
	case d.mainCode == mainExited && d.mainStatus != 0 && d.mainEnded >= d.attempted:
		return fmt.Sprintf(" (exit status %d)", d.mainStatus)
	}
	return ""
}

// atStartLimit reports whether a failed unit would be restarted, had that not happened too often. Some versions of
// systemd then keep the program's own result, which an unclean stop has too. retried says that a restart was seen.
func (d unitDetails) atStartLimit(retried bool) bool {
	return d.result == "start-limit-hit" || retried && d.restarts > 0 && (d.restart == "always" || d.restart == "on-failure")
}
