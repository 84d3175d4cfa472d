package primacy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
)

const (
	// recordFile is in the data directory.
	recordFile = "primaries.json"
	// maxRecordFile is the number of bytes that are read of it.
	maxRecordFile = 16 << 20
	// storeRetry is the pause after a write that has failed.
	storeRetry = 2 * time.Second
	// lastStoreTime is how long a disk that hangs may delay the agent's stop.
	lastStoreTime = time.Second
)

// readRecord returns an empty record if there is no file, and nil with any error.
func readRecord(path string) (*Record, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0) // opening a FIFO would wait
	if errors.Is(err, fs.ErrNotExist) {
		return &Record{}, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()

	var r Record
	if err := json.NewDecoder(io.LimitReader(f, maxRecordFile)).Decode(&r); err != nil {
		return nil, err
	}
	if r.Lineages == nil {
		return nil, errors.New("it has no lineages")
	}
	for group, m := range r.Marks {
		if !slices.Contains([]mark{"", replica, demoted, deposed, rejoined, settled}, m.Mark) {
			return nil, fmt.Errorf("group %q has the unknown mark %q", group, m.Mark)
		}
	}
	return &r, nil
}

func (r Record) equal(o Record) bool {
	return maps.Equal(r.Marks, o.Marks) && maps.EqualFunc(r.Lineages, o.Lineages, maps.Equal)
}

// store keeps the file current until ctx is done. Nothing else waits for the disk.
func (k *Keeper) store(ctx context.Context, stored Record) {
	for failed := false; ; {
		stopping := ctx.Err() != nil
		var retry <-chan time.Time
		if r := k.record(); !r.equal(stored) {
			data, _ := json.Marshal(r) // only strings, numbers and flags
			err := durable.Replace(k.path, data)
			if err == nil {
				stored = r
			} else {
				retry = time.After(storeRetry)
			}
			if err != nil && !failed {
				k.c.Logger.Warn("cannot store which director was the primary last; after a restart, this node depends on what the others know", "file", k.path, "error", err)
			}
			failed = err != nil
		}
		if stopping {
			return
		}

		select {
		case <-ctx.Done():
		case <-retry:
		case <-k.stepped:
		}
	}
}
