package track

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// minPause is the shortest time between two checks of an object that changes constantly.
const minPause = 50 * time.Millisecond

// A looker inspects a process, unit or file. One goroutine uses it.
type looker interface {
	// look returns what is wrong with the object, or "" if nothing is. An error says why that is unknown.
	look(ctx context.Context) (problem string, err error)
	// close frees what look has opened.
	close()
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
		return &unit{name: o.Unit, wake: wake}
	}
	return file{o.File, o.Absent}
}

// watch checks an object at its interval, and whenever it may have changed.
func (t *Tracker) watch(ctx context.Context, e *entry) {
	wake := notify.NewPing()
	looker := t.look(e.Object, wake)
	defer looker.close()
	tick := time.NewTicker(time.Duration(e.Check.Interval))
	defer tick.Stop()
	for v := (verdict{object: e.Object}); ; {
		problem, err := t.lookAt(ctx, e, looker)
		if ctx.Err() != nil {
			return
		}
		now := time.Now()
		if program, ok := looker.(placed); ok {
			t.mu.Lock()
			e.place = program.place()
			t.mu.Unlock()
		}
		if err != nil {
			v = verdict{object: e.Object}
			t.setUnknown(e, err.Error())
		} else if v.count(problem != "", now) {
			t.set(e, problem, v.outage(now))
		}
		if !notify.Sleep(ctx, minPause) {
			return
		}
		if v.restarting(now) { // nothing signals that a process has started
			continue
		}
		signals := wake
		if v.contrary > 0 { // rise and fall count intervals, not the signals of one restart
			tick.Reset(time.Duration(e.Check.Interval))
			signals = nil
		}
		select {
		case <-ctx.Done():
			return
		case <-signals:
		case <-tick.C:
		}
	}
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
