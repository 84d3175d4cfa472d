// Package turns ends a turn whose process has died. "ipvs-ha turn" drains its director, and undrains it after the
// command. If the command is a reboot, only the agent is left to do that.
//
// The turn is recorded in the data directory. In the log it would need a new level, and the turn of a downgrade
// would then be the change that forbids the downgrade.
package turns

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	fileName = "turn"
	poll     = 500 * time.Millisecond // only during a turn
	// patience is how long a living process may take to connect again, for example to a restarted agent.
	patience = 5 * time.Second
	// healthTime is how long an ended turn waits for a healthy director. A drain would hide its faults for good.
	healthTime = 2 * time.Minute
	maxHolders = 16
)

// Director is what a Keeper needs of its node.
type Director interface {
	// CatchUp waits until Drain is current. It returns false if ctx ends first.
	CatchUp(ctx context.Context) bool
	// Changed returns a channel that is closed when Drain may have changed.
	Changed() <-chan struct{}
	// Drain reports whether the director is drained, and the log index of the newest order to drain it; 0: unknown.
	Drain() (drained bool, order uint64)
	// Healthy reports whether nothing but the drain keeps the director from taking over.
	Healthy() bool
	// Undrain ends the drain.
	Undrain(ctx context.Context) error
}

// A Keeper knows whether this director's drain belongs to a turn.
type Keeper struct {
	path     string
	director Director
	log      *slog.Logger
	wake     notify.Ping

	mu       sync.Mutex
	holders  int       // connected processes
	left     time.Time // when the last one went, or the agent had caught up
	recorded bool      // the file exists
	order    uint64    // in the file: the newest order to drain that was seen while a process was connected
}

// New returns the Keeper of a director with that data directory.
func New(dir string, d Director, log *slog.Logger) *Keeper {
	k := &Keeper{path: filepath.Join(dir, fileName), director: d, log: log, wake: notify.NewPing()}
	data, err := os.ReadFile(k.path)
	if err == nil {
		k.order, err = strconv.ParseUint(strings.TrimSpace(string(data)), 10, 64)
	}
	if k.recorded = err == nil; err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the record of ipvs-ha turn is damaged; if this director stays drained, run ipvs-ha undrain", "file", k.path, "error", err)
	}
	return k
}

// HoldTurn implements api.Agent.
func (k *Keeper) HoldTurn() (release func(), err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.holders == maxHolders {
		return nil, api.NewProblem(api.Refused, fmt.Sprintf("%d processes already run ipvs-ha turn on this node; end some of them", maxHolders))
	}
	if err := k.record(); err != nil {
		return nil, api.NewProblem(api.Refused, "the drain by ipvs-ha turn cannot be recorded: "+err.Error())
	}
	k.holders++
	k.wake.Send()
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.note()
		k.holders, k.left = k.holders-1, time.Now()
	}, nil
}

// record makes the present drain, if there is one, that of the turn.
func (k *Keeper) record() error {
	_, order := k.director.Drain()
	if k.recorded && order <= k.order {
		return nil
	}
	if err := durable.Replace(k.path, fmt.Appendln(nil, order)); err != nil {
		return err
	}
	k.recorded, k.order = true, order
	return nil
}

// note is record for callers that can tell nobody.
func (k *Keeper) note() {
	if err := k.record(); err != nil {
		k.log.Warn("the drain by ipvs-ha turn was not recorded; if this director stays drained, run ipvs-ha undrain", "error", err)
	}
}

// Run ends dead turns until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	if !k.director.CatchUp(ctx) {
		return nil
	}
	k.mu.Lock()
	k.left = time.Now()
	k.mu.Unlock()
	for {
		changed := k.director.Changed()
		var later <-chan time.Time
		if open, dead := k.look(); !open {
			changed = nil
		} else {
			later = time.After(poll)
			if dead >= healthTime || dead >= patience && k.director.Healthy() {
				if err := k.director.Undrain(ctx); err != nil {
					k.log.Debug("the drain by ipvs-ha turn has not ended yet", "error", err)
					changed = nil
				}
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-k.wake:
		case <-changed:
		case <-later:
		}
	}
}

// look brings the record up to date. It reports whether a turn is open, and for how long it has had no process.
func (k *Keeper) look() (open bool, dead time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch drained, order := k.director.Drain(); {
	case !k.recorded:
		return false, 0
	case k.holders > 0:
		k.note()
		return true, 0
	case drained && order <= k.order:
		return true, time.Since(k.left)
	}
	// The turn has ended, or an operator has drained the director since. A file that stays matches no later drain.
	k.recorded = false
	_ = os.Remove(k.path)
	return false, 0
}
