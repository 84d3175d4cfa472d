package track

import (
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/quiet"
)

const (
	// standbyInterval is the shortest interval on a standby, where each look for a process reads all of /proc.
	standbyInterval = 2 * time.Second
	// stoppedInterval replaces it for a stopped unit. systemd signals its changes, and loads it anew for each question,
	// which repeats any warning about its file in the journal.
	stoppedInterval = 30 * time.Second
	// stopTime is how long a program may linger on a standby before it counts as left there.
	stopTime = 3 * time.Second
)

// A past is what is known of an object across changes of role and reloads, which replace its entry.
type past struct {
	unit unitPast
	// failedStart says that the program has not come up at its last start.
	failedStart bool
	// unitFailed says that systemd keeps the unit as failed, until an operator resets it.
	unitFailed bool
	// diedYoung says that the program has ended just after its last start.
	diedYoung bool
	// sockets has the first at which the program has last listened.
	sockets []host.Socket
	// passed says that any attempt has passed. Unlike the others, it is also kept for objects without OwnerOnly.
	passed bool
}

// learn adds a look at a program with OwnerOnly. One that fails just after its start may pass for a moment, so a success
// counts only when it has lasted.
func (p *past) learn(s sight, passedFor time.Duration) {
	reset := p.unitFailed && !s.failed && s.stopped
	switch {
	case s.failedStart:
		p.failedStart = true
	case reset, s.problem == "" && passedFor >= restartTime:
		p.failedStart = false
	}
	p.unitFailed = s.failed
}

// A standbyLook is the last look at a program whose groups this director does not own.
type standbyLook struct {
	sight
	err   string
	since time.Time // zero: there was no look yet
}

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
		t.recordStandby(e, next)
		pause := standbyInterval
		if next.stopped && next.unloadable == "" && next.doubt.message == "" {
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

func (t *Tracker) recordStandby(e *entry, next standbyLook) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := e.standby
	next.since = before.since
	if before.since.IsZero() || next.problem != before.problem || (next.err == "") != (before.err == "") {
		next.since = time.Now()
		t.changed.Tell()
	}
	e.standby = next
	if next.err == "" {
		e.past.learn(next.sight, time.Since(next.since))
	}
}

// ForgetFailedStarts makes this director count as able to start the programs of a group again, unless systemd still keeps
// the failure.
func (t *Tracker) ForgetFailedStarts(group string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		if e.failing.CountsFor(group) && !e.standby.failedStart {
			e.past.failedStart, e.past.diedYoung = false, false
		}
	}
}

// Remarks returns the faults that leave this director's rank alone: doubts about a result, and what is wrong with the
// programs that it would start as an owner. Only the caller can tell whether a hook should have stopped a second copy.
func (t *Tracker) Remarks() (list []fault.Fault) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		f := e.doubt.fault()
		if t.idle(e) {
			f = e.onStandby()
		}
		if f.Message != "" {
			f.Subject = e.failing.Subject
			list = append(list, f)
		}
	}
	return list
}

// onStandby returns the fault of an entry with OwnerOnly on a standby. It has no message if there is none.
func (e *entry) onStandby() (f fault.Fault) {
	s := e.standby
	runs := !s.since.IsZero() && s.problem+s.err == ""
	lasts := time.Since(s.since) >= stopTime
	switch {
	case s.err != "":
		f = fault.Fault{Code: fault.ProgramUnknown, Message: e.uncertainty(s.err)}
	case runs && lasts:
		f = fault.Fault{Code: fault.SecondCopy, Object: e.String(), Message: "a second copy runs on this standby"}
	case runs:
	case s.unloadable != "":
		f = fault.Fault{Code: s.unloadable, Message: s.problem, Remedy: s.remedy}
	case s.died && lasts:
		f = fault.Fault{Code: fault.StartFailed, Message: s.problem + ", so a start would do nothing", Remedy: "run there: systemctl stop " + e.Unit}
	case e.past.failedStart && e.past.unitFailed:
		f = fault.Fault{
			Code: fault.StartFailed, Message: "the last start of " + e.String() + " has failed",
			Remedy: "see journalctl -u " + e.Unit + " there, repair it, and run: systemctl reset-failed " + e.Unit,
		}
	case e.past.failedStart:
		f = fault.Fault{Code: fault.StartFailed, Message: e.String() + " did not come up at its last start"}
	default:
		f = s.doubt.fault()
	}
	f.Since = s.since
	return f
}
