package vip

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// recordRetry is the time between a failed write of the ownership record and the next one.
const recordRetry = time.Second

// recorder writes the ownership record, the list of addresses that ipvs-ha may have added to this
// host. The Keeper adds an address only after it is in the record on disk. A disk can hang, so a
// dedicated goroutine writes the record, and it records VIPs as soon as they are known, long
// before this host becomes the owner.
type recorder struct {
	save    func(map[Address]bool) error
	log     *slog.Logger
	wake    notify.Ping
	changed func() // called when recorded or failure changes; must not block

	mu       sync.Mutex
	wanted   map[Address]bool // addresses to have in the record, and no others
	recorded map[Address]bool // addresses on disk; replaced, never modified
	failure  string           // error of the last write
}

func newRecorder(recorded map[Address]bool, save func(map[Address]bool) error, log *slog.Logger) *recorder {
	return &recorder{
		save: save, log: log, wake: notify.NewPing(), changed: func() {},
		wanted: recorded, recorded: recorded,
	}
}

// set replaces the list of addresses to record.
func (c *recorder) set(wanted map[Address]bool) {
	c.mu.Lock()
	same := maps.Equal(c.wanted, wanted)
	c.wanted = wanted
	c.mu.Unlock()
	if !same {
		c.wake.Send()
	}
}

// current returns the recorded addresses and the error of the last write.
func (c *recorder) current() (recorded map[Address]bool, failure string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.recorded, c.failure
}

// run writes the record after each change until ctx is done.
func (c *recorder) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		}
		if c.update() == nil {
			continue
		}
		if !sleep(ctx, recordRetry, nil) {
			return
		}
		c.wake.Send()
	}
}

// update writes the record if it differs from the wanted addresses.
func (c *recorder) update() error {
	c.mu.Lock()
	wanted, before := c.wanted, c.recorded
	c.mu.Unlock()
	var err error
	if !maps.Equal(wanted, before) {
		if err = c.save(wanted); err != nil {
			wanted = before
		}
	}
	c.mu.Lock()
	c.recorded, c.failure = wanted, ""
	if err != nil {
		c.failure = err.Error()
	}
	c.mu.Unlock()
	if err != nil {
		c.log.Error("update the ownership record of VIPs", "error", err)
	}
	c.changed()
	return err
}
