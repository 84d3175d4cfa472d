package servers

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A standby runs no commands, so its part of a takeover may last until a failover months later. It must therefore outlast
// the agent.

const (
	takeoversFile  = "takeovers.json" // in the data directory
	takeoversPause = time.Second      // the shortest time between two writes
)

// takeoversRecord is the content of takeoversFile.
type takeoversRecord struct {
	Services []ipvs.ServiceKey `json:"services"` // see judge.Judge.Takeovers
}

// loadTakeovers returns the takeovers that an earlier agent has stored.
func (c *Checker) loadTakeovers() []ipvs.ServiceKey {
	var r takeoversRecord
	data, err := os.ReadFile(c.takeoversPath)
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.log.Warn("this director has forgotten which health checks have not passed since a takeover, so their failures count", "file", c.takeoversPath, "error", err)
		return nil
	}
	return r.Services
}

// noteTakeovers has the list stored, if it has changed. Only run calls it.
func (c *Checker) noteTakeovers(list []ipvs.ServiceKey) {
	if !slices.Equal(list, *c.takeovers.Load()) {
		c.takeovers.Store(&list)
		c.tookOver.Tell()
	}
}

// keepTakeovers keeps the file current until ctx ends. It has stored at first.
func (c *Checker) keepTakeovers(ctx context.Context, stored []ipvs.ServiceKey) error {
	for warned := false; ; {
		changed := c.tookOver.Next()
		list := *c.takeovers.Load()
		if c.takeoversPath == "" || slices.Equal(list, stored) {
			select {
			case <-ctx.Done():
				return nil
			case <-changed:
				continue
			}
		}

		err := store(ctx, c.takeoversPath, takeoversRecord{list})
		if err == nil {
			stored = list
		} else if !warned && ctx.Err() == nil {
			c.log.Warn("after a restart, this director may not know which health checks have not passed since a takeover", "error", err)
		}
		warned = err != nil

		if !notify.Sleep(ctx, takeoversPause) {
			return nil
		}
	}
}

// store replaces a file with the JSON form of record. A stalled disk does not delay it beyond the end of ctx.
func store(ctx context.Context, path string, record any) error {
	data, err := json.Marshal(record)
	if err != nil {
		return err
	}

	done := make(chan error, 1)
	go func() { done <- durable.Replace(path, data) }()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err = <-done:
		return err
	}
}
