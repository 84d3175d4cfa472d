package track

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
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
)

const (
	// startsFile is in the data directory. It has the memory of each object with OwnerOnly, by its ID, and of
	// each that is Required and has passed.
	startsFile = "starts.json"
	// maxStartsFile is the number of bytes that are read of it.
	maxStartsFile = 1 << 20
	// storeRetry is the pause after a write that has failed.
	storeRetry = 10 * time.Second
	// lastStoreTime is how long a disk that hangs may delay the agent's stop.
	lastStoreTime = time.Second
)

// readStarts returns nil with any error.
func readStarts(path string) (stored map[string]memory, err error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0) // opening a FIFO would wait
	if err != nil {
		return nil, err
	}
	defer f.Close()

	data, err := io.ReadAll(io.LimitReader(f, maxStartsFile))
	if err != nil {
		return nil, err
	}
	data, _ = textfile.Decode(data) // what is not text is not JSON either
	if err := json.Unmarshal(data, &stored); err != nil {
		return nil, err
	}
	if err := checkValues(data); err != nil {
		return nil, err
	}
	return stored, nil
}

// checkValues refuses null and "", which would be read as "no failure". The agent writes neither. It passes over the keys
// of later releases.
func checkValues(data []byte) error {
	var entries map[string]map[string]any
	if err := json.Unmarshal(data, &entries); err != nil {
		return err
	}
	if entries == nil {
		return errors.New("it has no list of programs")
	}

	isBlank := func(value any) bool { return value == nil || value == "" }
	for id, entry := range entries {
		if entry == nil {
			return fmt.Errorf("the entry %q has no value", id)
		}
		for _, key := range []string{"failed_in", "died_young", "starts_from", "presumed", "passed"} {
			value, named := entry[key]
			list, _ := value.([]any)
			if named && isBlank(value) || slices.ContainsFunc(list, isBlank) {
				return fmt.Errorf("%s lacks a value in the entry %q", key, id)
			}
		}
	}
	return nil
}

// recall gives the first entries what an earlier run has stored, and returns that.
func (t *Tracker) recall(usedBefore bool) map[string]memory {
	stored, err := readStarts(t.startsPath)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.log.Warn("cannot read how the last starts of programs have ended; a failed one is forgotten", "file", t.startsPath, "error", err)
	}

	for _, e := range t.entries {
		e.past.passed = e.Required && stored[e.passKey()].Passed
		if !e.OwnerOnly {
			continue
		}
		e.past.memory = stored[e.ID()]
		if err != nil && usedBefore && e.Unit != "" && t.mayPrepare(e.Object) {
			e.past.Presumed = restUnseen
		}
	}
	return stored
}

// memories returns what belongs into the file.
func (t *Tracker) memories() map[string]memory {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string]memory{}
	for _, e := range t.entries {
		if e.OwnerOnly && all[e.ID()].FailedIn == "" { // of two entries for one program, a failure wins
			all[e.ID()] = e.past.memory
		}
		if e.Required && e.past.passed {
			all[e.passKey()] = memory{Passed: true}
		}
	}
	return all
}

// store keeps the file current until ctx is done. Nothing else waits for the disk. It writes the file even without
// a memory, because a missing one means that the past is unknown.
func (t *Tracker) store(ctx context.Context) {
	for failed := false; ; {
		stopping := ctx.Err() != nil
		var retry <-chan time.Time
		if all := t.memories(); t.stored == nil || !maps.EqualFunc(all, t.stored, memory.equal) {
			err := t.writeStarts(ctx, all)
			if err == nil {
				t.stored = all
			} else {
				retry = time.After(storeRetry)
			}
			if err != nil && !failed {
				t.log.Warn("cannot store how the last starts of programs have ended; a restart would forget it", "file", t.startsPath, "error", err)
			}
			failed = err != nil
			if errors.Is(err, errDiskHangs) {
				return
			}
		}
		if stopping {
			return
		}

		select {
		case <-ctx.Done():
		case <-retry:
		case <-t.learned:
		}
	}
}

var errDiskHangs = errors.New("the disk does not answer")

// writeStarts returns errDiskHangs if the write lasts long after ctx is done.
func (t *Tracker) writeStarts(ctx context.Context, all map[string]memory) error {
	data, err := json.Marshal(all)
	if err != nil {
		return err
	}

	done := make(chan error, 1)
	go func() { done <- durable.Replace(t.startsPath, data) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}

	select {
	case err := <-done:
		return err
	case <-time.After(lastStoreTime):
		return errDiskHangs
	}
}
