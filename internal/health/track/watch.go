package track

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// minPause is the shortest time between two checks of an object that changes constantly.
const minPause = 50 * time.Millisecond

// atOncePause replaces minPause after a signal for an object with AtOnce or MoveOnCrash, because clients wait for that look.
const atOncePause = 5 * time.Millisecond

// A looker inspects a process, unit or file. One goroutine uses it.
type looker interface {
	// look returns what is wrong with the object, or "" if nothing is. An error says why that is unknown.
	look(ctx context.Context) (problem string, err error)
	// close frees what look has opened.
	close()
}

// A sight is all that one look has found.
type sight struct {
	problem string // empty: the object passes
	remedy  string // empty: that of the fault's code
	// final is as in fault.Fault.
	final bool
	doubt doubt

	// idle is the state of a unit that a plain start would not bring up, or is empty.
	idle rest
	// outside says that the program of a dead unit seems to run elsewhere instead.
	outside bool
	// failedStart says that the last start of a unit has failed.
	failedStart bool
	// failed and stopped say that a unit rests in the state "failed" or "inactive".
	failed, stopped bool
	// grouping says that a unit passes because a member runs, and unseen that it fails although none has run or failed.
	grouping, unseen bool
}

// rest returns the state of a program that does not run, or "".
func (s sight) rest() rest {
	if s.problem == "" {
		return ""
	}
	return cmp.Or(s.idle, restStopped)
}

// inTransit reports whether a unit is on its way down or up.
func (s sight) inTransit() bool { return s.rest() == restStopped && !s.failed && !s.stopped }

// A doubt says why a result may be wrong. Without a message, there is none.
type doubt struct{ message, remedy string }

func (d doubt) fault() fault.Fault {
	return fault.Fault{Code: fault.UnitInDoubt, Message: d.message, Remedy: d.remedy}
}

// A seer is a looker that finds out more than a problem.
type seer interface{ lastSight() sight }

// sightOf returns the last look of l, which has found that problem.
func sightOf(l looker, problem string) (s sight) {
	if l, ok := l.(seer); ok {
		s = l.lastSight()
	}
	s.problem = problem
	return s
}

// newLooker returns the looker for o. It wakes the caller when it should look again at once.
func newLooker(o Object, wake notify.Ping) looker {
	switch {
	case o.Process != "":
		p, err := newProcess(o, wake)
		if err != nil {
			return polled(func() (string, error) { return "", err })
		}
		if o.Counted {
			return counted{p, o}
		}
		return p
	case o.File != "" && o.Counted:
		return polled(o.readNumber)
	case o.Unit != "":
		return newUnit(o, wake, &unitPast{})
	}
	return file{o.File, o.Absent}
}

// lookerOf returns a looker that knows the past of e.
func (t *Tracker) lookerOf(e *entry, wake notify.Ping) looker {
	l := t.look(e.Object, wake)
	if u, ok := l.(*unit); ok {
		u.past = &e.past.unit
	}
	return l
}

// watch checks an object at its interval, and whenever it may have changed.
func (t *Tracker) watch(ctx context.Context, e *entry) {
	wake := notify.NewPing()
	looker := t.lookerOf(e, wake)
	defer looker.close()
	t.mu.Lock()
	ports := portWatch{ports: e.ports}
	t.mu.Unlock()
	defer ports.Close()
	interval, signalPause := time.Duration(e.Check.Interval), minPause
	if e.AtOnce || e.MoveOnCrash {
		signalPause = atOncePause
	}
	for v := (verdict{object: e.Object}); ; {
		began := time.Now()
		problem, err := t.lookAt(ctx, e, looker)
		if ctx.Err() != nil {
			return
		}
		now := time.Now()
		if err != nil {
			v = verdict{object: e.Object}
			t.setUnknown(e, err.Error())
		} else {
			seen := t.excuseOutsider(e, sightOf(looker, problem), &ports.Ports)
			decisive := v.count(seen.problem != "", seen.final, now)
			t.recordLook(e, attempt{sight: seen, began: began, decisive: decisive, lasted: v.outage(now)}, looker, &ports)
		}
		signals, pause := wake, max(quiet.UntilBeat(interval), minPause)
		starting := !v.failing && now.Sub(v.since) < restartTime && slices.ContainsFunc(ports.ports, port.closed)
		if v.contrary > 0 { // rise and fall count intervals, not the signals of one restart
			signals, pause = nil, minPause+interval
		} else if v.restarting(now) || starting { // nothing signals that a process has started, or listens
			pause = minPause
		}
		select {
		case <-ctx.Done():
			return
		case <-signals:
			notify.Sleep(ctx, signalPause-time.Since(now))
		case <-time.After(pause):
		}
	}
}

// recordLook records a look together with the program's ports, so that no Proof has one without the other.
func (t *Tracker) recordLook(e *entry, a attempt, l looker, w *portWatch) {
	if program, ok := l.(placed); ok {
		t.mu.Lock()
		lastOpen := e.workedUntil(a)
		t.mu.Unlock()
		at := program.place()
		if a.outside {
			at = place{}
		}
		w.look(e.Object, at, a.problem == "", lastOpen)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !slices.EqualFunc(e.ports, w.ports, port.sameState) || e.failing.Final != a.final {
		t.changed.Tell()
	}
	e.place, e.ports, e.failing.Final = w.place, w.ports, a.final
	if e.program() {
		e.doubt = a.doubt
	}
	if open := openSockets(w.ports); a.problem == "" && len(open) > 0 {
		e.past.unit.listened.Store(true)
		e.past.sockets = open
	}
	t.record(e, a)
}

// lookAt looks once. The state is unknown while a look hangs, as on a file system whose server is gone.
func (t *Tracker) lookAt(ctx context.Context, e *entry, l looker) (problem string, err error) {
	timeout := time.Duration(e.Check.Timeout)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	reported := make(chan struct{})
	hangs := time.AfterFunc(timeout+minPause, func() {
		t.setUnknown(e, fmt.Sprintf("no answer within %s", timeout))
		close(reported)
	})
	problem, err = l.look(ctx)
	if !hangs.Stop() {
		<-reported
	}
	return e.outcome(problem), err
}

// file is a looker for a file.
type file struct {
	path   string
	absent bool // the file must not exist
}

func (f file) look(context.Context) (string, error) {
	_, err := os.Lstat(f.path)
	missing := errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR)
	switch {
	case err != nil && !missing:
		return "", err
	case missing && !f.absent:
		return "there is no file " + f.path, nil
	case !missing && f.absent:
		return "the file " + f.path + " exists", nil
	}
	return "", nil
}

func (file) close() {}
