package track

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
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
		return &process{name: o.Process, wake: wake}
	case o.Unit != "":
		return &unit{name: o.Unit, wake: wake}
	}
	return file{o.File, o.Absent}
}

// watch checks o at its interval, and whenever o may have changed. The first result counts at once.
func (t *Tracker) watch(ctx context.Context, o Object) {
	wake := notify.NewPing()
	looker := t.look(o, wake)
	defer looker.close()
	tick := time.NewTicker(time.Duration(o.Check.Interval))
	defer tick.Stop()
	need := map[bool]int{false: o.Check.Rise, true: o.Check.Fall}
	decided, failing, contrary := false, false, 0
	for {
		problem, err := look(ctx, looker, time.Duration(o.Check.Timeout))
		if ctx.Err() != nil {
			return
		}
		unknown := fault.Fault{Code: fault.TrackedUnknown}
		if err != nil {
			unknown.Message = fmt.Sprintf("the state of %s is unknown: %v", o, err)
		}
		t.set(key{o.String(), true}, unknown)
		if bad := problem != ""; err == nil {
			if bad == failing && decided {
				contrary = 0
			} else if contrary++; !decided || contrary >= need[bad] {
				decided, failing, contrary = true, bad, 0
			}
			if bad == failing {
				t.set(key{object: o.String()}, fault.Fault{Code: o.code(), Message: problem, Lag: o.lag()})
			}
		}
		if !sleep(ctx, minPause) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-wake:
		case <-tick.C:
		}
	}
}

func look(ctx context.Context, l looker, timeout time.Duration) (problem string, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return l.look(ctx)
}

// sleep waits for d. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}

// file is a looker for a file.
type file struct {
	path   string
	absent bool // the file must not exist
}

func (f file) look(context.Context) (string, error) {
	_, err := os.Lstat(f.path)
	missing := errors.Is(err, fs.ErrNotExist)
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
