package track

import (
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// standbyInterval is the shortest interval on a standby, where each look for a process reads all of /proc.
	standbyInterval = 2 * time.Second
	// stoppedInterval replaces it for a stopped unit. systemd signals its changes, and loads it anew for each question,
	// which repeats any warning about its file in the journal.
	stoppedInterval = 30 * time.Second
	// stopTime is how long a program may linger on a standby before it counts as left there.
	stopTime = 3 * time.Second
	// resetTime is how long a unit must have been failed on a standby for its reset to be an operator's. A hook standby
	// may reset it too, which says nothing about a repair.
	resetTime = time.Second
)

// A past is what is known of an object across changes of role and reloads, which replace its entry.
type past struct {
	unit unitPast
	memory
	// rest is the state that the hook has found, or would find. It is empty while the program runs.
	rest rest
	// lastFailed is the failedStart of the last look in either role.
	lastFailed bool
	// restarting says that the program has gone down on the owner, and that its unit has not come to rest since.
	restarting bool
	// sockets has the first at which the program has last listened.
	sockets []host.Socket
	// passed says that any attempt has passed. Unlike the others, it is also kept for objects without OwnerOnly.
	passed bool
}

// A standbyLook is the last look at a program whose groups this director does not own.
type standbyLook struct {
	sight
	err   string
	since time.Time // zero: there was no look yet
}

func (s standbyLook) lasts() bool { return !s.since.IsZero() && time.Since(s.since) >= stopTime }

// awaitsReset reports whether "systemctl reset-failed" would count as the report of a repair.
func (s standbyLook) awaitsReset() bool { return s.failed && time.Since(s.since) >= resetTime }

// watchStandby looks at a program that should be able to start here, and should not run. That never affects Faults.
func (t *Tracker) watchStandby(ctx context.Context, e *entry) {
	wake := notify.NewPing()
	looker := t.lookerOf(e, wake)
	defer looker.close()
	for {
		limited, cancel := context.WithTimeout(ctx, time.Duration(e.Check.Timeout))
		problem, err := looker.look(limited)
		cancel()
		if ctx.Err() != nil {
			return
		}
		next := standbyLook{sight: sightOf(looker, problem)}
		if err != nil {
			next = standbyLook{err: err.Error()}
		}
		settled := t.recordStandby(e, next)
		pause := standbyInterval
		if settled && next.stopped && next.idle == "" && next.doubt.message == "" {
			pause = stoppedInterval
		}
		select {
		case <-ctx.Done():
			return
		case <-wake:
			notify.Sleep(ctx, minPause)
		case <-time.After(quiet.UntilBeat(max(time.Duration(e.Check.Interval), pause))):
		}
	}
}

// recordStandby reports whether the memory needs no further look at an unchanged program.
func (t *Tracker) recordStandby(e *entry, next standbyLook) (settled bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := e.standby
	next.since = before.since
	if before.since.IsZero() || next.problem != before.problem || (next.err == "") != (before.err == "") {
		next.since = time.Now()
		t.changed.Tell()
	}
	e.standby = next
	if next.err == "" && t.idle(e) { // a look may end after the hook active has begun
		t.learn(e, func(p *past) { p.learnAsStandby(before, next) })
	}
	return e.past.Presumed != restUnseen
}

// Remarks returns the faults that leave this director's rank alone: doubts about a result, and what is wrong with the
// programs that it would start as an owner. Only the caller can tell whether a hook should have stopped a second copy.
func (t *Tracker) Remarks() (list []fault.Fault) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		faults := []fault.Fault{e.doubt.fault()}
		if t.idle(e) {
			faults = e.onStandby()
		}
		for _, f := range faults {
			if f.Message != "" {
				f.Subject = e.failing.Subject
				list = append(list, f)
			}
		}
	}
	return list
}

// onStandby returns the faults of an entry with OwnerOnly on a standby. One without a message is none.
func (e *entry) onStandby() (list []fault.Fault) {
	s := e.standby
	runs := !s.since.IsZero() && s.problem == ""
	switch state, start := e.idleFault(), e.startFault(); {
	case s.err != "":
		list = []fault.Fault{{Code: fault.ProgramUnknown, Message: e.uncertainty(s.err)}}
	case runs && s.lasts():
		list = []fault.Fault{{Code: fault.SecondCopy, Object: e.String(), Message: "a second copy runs on this standby"}}
	case runs:
	case start.Message == "", state.Code == start.Code:
		list = []fault.Fault{state}
	case state.Code.Rule().Unready: // the caller may know that the hook copes with that state
		list = []fault.Fault{state, start}
	default:
		list = []fault.Fault{start}
	}

	for i := range list {
		list[i].Since = s.since
	}
	return list
}

// idleFault returns what the present state of a program means for its next start.
func (e *entry) idleFault() fault.Fault {
	switch s, m := e.standby, e.past.memory; {
	case s.idle != "" && m.proves(s.idle):
	case m.presumes(s.idle):
		return fault.Fault{
			Code: fault.IdleUnit, Message: s.problem + ", and the agent has not yet seen the hook active start it from that state",
			Remedy: "to try it: ipvs-ha transfer NODE; unless the hook does that, " + s.remedy,
		}
	case s.idle == restMasked:
		return fault.Fault{Code: fault.UnitMasked, Message: s.problem, Remedy: s.remedy}
	case s.idle.unloadable():
		return fault.Fault{Code: fault.UnitUnloadable, Message: s.problem, Remedy: s.remedy + "; if the hook active makes the unit, prove that once: ipvs-ha transfer NODE"}
	case s.idle == restDead && s.lasts():
		return fault.Fault{Code: fault.StartFailed, Message: s.problem + ", so a start would do nothing", Remedy: "run there: systemctl stop " + e.Unit}
	case s.failedStart && s.doubt.message == "":
		return fault.Fault{
			Code: fault.IdleUnit, Message: e.String() + " has failed on this standby, which still counts as ready",
			Remedy: "see journalctl -u " + e.Unit + " there; if the boot starts it without the VIPs, run: systemctl disable " + e.Unit,
		}
	}
	return e.standby.doubt.fault()
}

// startFault returns the fault of a program whose last start as the owner has failed.
func (e *entry) startFault() fault.Fault {
	if e.past.FailedIn == "" {
		return fault.Fault{}
	}

	f := fault.Fault{Code: fault.StartFailed, Message: e.String() + " did not come up at its last start"}
	switch {
	case e.standby.awaitsReset():
		f.Message = "the last start of " + e.String() + " has failed"
		f.Remedy = "see journalctl -u " + e.Unit + " there, repair it, and run: systemctl reset-failed " + e.Unit
	case e.standby.idle == restMissing: // "hooks run" would repeat systemd-run on the owner, where it fails
		f.Remedy = "repair the program there, and try it: ipvs-ha transfer NODE"
	}
	return f
}
