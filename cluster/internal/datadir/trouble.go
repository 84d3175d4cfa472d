package datadir

import (
	"cmp"
	"errors"
	"runtime"
	"syscall"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
)

// refusalRetry is the pause before a refused write of raft is repeated.
const refusalRetry = 250 * time.Millisecond

// A Trouble says that the data directory takes no changes. It must not be modified.
type Trouble struct {
	// Cause is the system's text for the error, such as "read-only file system".
	Cause string `json:"cause"`
	// Refuses means that the node cannot even store a vote. Otherwise it keeps the rest of its reserve for elections.
	Refuses bool `json:"refuses,omitempty"`
	// Lags means that the node takes no commands from a leader. Refuses implies it.
	Lags  bool      `json:"lags,omitempty"`
	Since time.Time `json:"-"`
}

// Trouble returns nil while the directory takes changes. It does not wait.
func (d *Disk) Trouble() *Trouble { return d.trouble.Load() }

// Refuses reports whether t, which may be nil, keeps its node from storing anything.
func Refuses(t *Trouble) bool { return t != nil && t.Refuses }

// Lags reports whether t, which may be nil, keeps the changes of the others from its node.
func Lags(t *Trouble) bool { return t != nil && t.Lags }

// note calls change, which sets one of the errors from which Trouble follows.
func (d *Disk) note(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()

	refusal := cmp.Or(d.waitingLocked(), d.probed)
	d.declined = d.declined && d.shortage != nil
	var next *Trouble
	if err := cmp.Or(refusal, d.shortage); err != nil {
		next = &Trouble{Cause: err.Error(), Refuses: refusal != nil, Lags: refusal != nil || d.declined, Since: time.Now()}
		if errno, ok := errors.AsType[syscall.Errno](err); ok {
			next.Cause = errno.Error()
		}
	}

	last := d.trouble.Load()
	if last != nil && next != nil {
		next.Since = last.Since
	}
	if last == next || last != nil && next != nil && *last == *next {
		return
	}
	d.trouble.Store(next)
	d.Troubled.Send()
}

// waitingLocked returns the error of a write that insist repeats, or nil. The caller must hold mu.
func (d *Disk) waitingLocked() error {
	for w := range d.writes {
		if w.refusal != nil {
			return w.refusal
		}
	}
	return nil
}

// insist is watch for one of raft's writes, which must not fail. While the disk refuses it, it looks to raft like a write
// that stalls. If it cannot succeed, insist ends the goroutine.
func (d *Disk) insist(what string, size int, do func() error) {
	w := d.begin(what, size)
	defer d.end(w)

	for err := do(); err != nil; {
		// After any other error the state of raft.db is unknown, so only a restart helps. That needs a disk which works.
		mayRepeat := durable.Refused(err)
		if !mayRepeat && probe(d.probePath(), true) == nil {
			d.fail(what, err)
			runtime.Goexit()
		}
		d.note(func() { w.refusal = err })

		select {
		case <-d.Failed:
			runtime.Goexit()
		case <-d.abandoned:
			runtime.Goexit()
		case <-time.After(refusalRetry):
		}
		if mayRepeat {
			err = do()
		}
	}
}

// Abandon gives up the writes of raft that the disk refuses, so that raft can stop. It may be called once.
func (d *Disk) Abandon() { close(d.abandoned) }
