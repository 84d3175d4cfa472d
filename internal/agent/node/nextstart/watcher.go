package nextstart

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// lookEvery and the grace of any fault together leave "status --check" the time to fail within a minute.
	lookEvery = 15 * time.Second
	// lookTime is how long a look may take before that is a fault.
	lookTime = 30 * time.Second
)

const replaceInSteps = "put the former file back, and follow docs/reference/security.md#replacing-the-secret"

// Config holds what a Watcher needs.
type Config struct {
	Started configs.Config        // the settings of this agent's start
	Loaded  *secret.Secret        // nil: none
	Next    func() configs.Config // the settings of the next start
	Prepare Prepare
	// Optional returns an error for each file of the settings without which the agent starts, but lacks a feature.
	Optional func(configs.Config) []error
	// Membership reports whether this node is a member, and whether another member accepts it.
	Membership func() (member, accepted bool)
}

// A Watcher repeats the checks of a start while Run is running.
type Watcher struct {
	c     Config
	wake  notify.Ping
	found atomic.Pointer[findings]
}

type findings struct {
	faults []fault.Fault
	space  Space
}

// New returns a Watcher.
func New(c Config) *Watcher {
	w := &Watcher{c: c, wake: notify.NewPing()}
	w.found.Store(&findings{})
	return w
}

// Faults returns those of the last look. It does not block, and the caller must not modify the result.
func (w *Watcher) Faults() []fault.Fault { return w.found.Load().faults }

// Space returns that of the last look. It does not block.
func (w *Watcher) Space() Space { return w.found.Load().space }

// Wake asks for a look, because a file has changed. It does not block.
func (w *Watcher) Wake() { w.wake.Send() }

// Run looks until ctx ends. It does not wait for a look that hangs.
func (w *Watcher) Run(ctx context.Context) error {
	for {
		looked := make(chan findings, 1)
		go func() { looked <- w.look() }()

		late := time.After(lookTime)
		for waits := true; waits; {
			select {
			case <-ctx.Done():
				return nil
			case <-late:
				w.publish(findings{faults: []fault.Fault{{Code: fault.RestartFails, Message: "the files that a start needs cannot be checked; a disk may stall", Remedy: "repair the storage"}}})
			case found := <-looked:
				w.publish(found)
				waits = false
			}
		}

		select {
		case <-ctx.Done():
			return nil
		case <-w.wake:
		case <-time.After(quiet.UntilBeat(lookEvery)):
		}
	}
}

func (w *Watcher) publish(found findings) {
	fault.Date(found.faults, w.Faults(), time.Now())
	w.found.Store(&found)
}

func (w *Watcher) look() (found findings) {
	next := w.c.Next()
	member, accepted := w.c.Membership()
	found.space = spaceOf(w.c.Started.DataDir)
	if member { // until then, the start itself checks the directory, and says why it waits
		found.faults = w.lookAtDirectory(next, found.space)
	}

	shared, err := w.c.Prepare(next)
	switch {
	case err != nil:
		found.faults = append(found.faults, restartFails(err))
	case shared.Equal(w.c.Loaded):
	case accepted && !shared.Overlaps(w.c.Loaded): // the others use a secret that this agent has loaded
		f := restartFails(errors.New("cluster.secret_file has none of the secrets that this agent has loaded, so the other members would reject it"))
		f.Remedy = replaceInSteps
		found.faults = append(found.faults, f)
	default:
		found.faults = append(found.faults, fault.Fault{Code: fault.SecretChanged, Message: "cluster.secret_file differs from the secrets that this agent has loaded"})
	}

	for _, err := range w.c.Optional(next) {
		found.faults = append(found.faults, fault.Fault{Code: fault.ConfigInvalid, Message: err.Error(), Remedy: "repair that file, or its rights"})
	}
	return found
}

// lookAtDirectory examines the data directory in use, and what next needs besides its files.
func (w *Watcher) lookAtDirectory(next configs.Config, space Space) []fault.Fault {
	r, dir := running{address: clusterAddress(w.c.Started), environment: os.Environ()}, w.c.Started.DataDir

	list, unusable := space.faults(dir), checkDirectory(dir, false)
	if unusable != nil {
		f := fault.Fault{Code: fault.Disk, Message: unusable.Error()}
		switch {
		case errors.Is(unusable, fs.ErrPermission):
			f.Remedy = "give the directory and its files to the agent's user, and let it write there"
		case errors.Is(unusable, fs.ErrNotExist):
			f.Remedy = "mount its disk again; if the files are lost, make a backup, and replace this node as docs/reference/members.md says"
		}
		list = []fault.Fault{f}
	}

	ofNext := unusable
	if next.DataDir != dir {
		ofNext = checkDirectory(next.DataDir, false)
	}
	for _, err := range r.obstacles(next, ofNext) {
		if !errors.Is(err, unusable) { // that has its fault
			list = append(list, restartFails(err))
		}
	}
	return list
}

func restartFails(err error) fault.Fault {
	return fault.Fault{Code: fault.RestartFails, Message: "a restart would fail: " + err.Error()}
}
