package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/durable"
)

const (
	historyName = "events"
	// calmTime is the time without events after which the file is synced to disk, or replaced, so that raft's
	// writes during a failover do not wait for that.
	calmTime = 2 * time.Second
	// lastWrite is how long a stopping agent waits for the last write to its history.
	lastWrite = time.Second
)

// A history keeps the newest events of a node in a file in its data directory, one JSON object per line. A
// dedicated goroutine writes the file, because a disk can hang. If the file cannot be written, only the history is
// lost.
type history struct {
	path string
	log  *slog.Logger
	list *events // the events to write

	seen   int      // position in list of the newest event that was written, or attempted
	file   *os.File // nil: the next write replaces the whole file
	size   int      // of the file, in bytes
	count  int      // of its lines
	failed bool     // the last attempt to write failed
}

// readHistory returns the events in the file at path, oldest first, and the number of damaged lines. It
// reads only the end of a file that is too large. A missing file has no events.
func readHistory(path string) (list []api.Event, damaged int, err error) {
	file, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, 0, nil
	}
	if err != nil {
		return nil, 0, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, 0, err
	}
	if !info.Mode().IsRegular() {
		return nil, 0, fmt.Errorf("%s is not a regular file", path)
	}
	start := max(0, info.Size()-2*maxEventBytes)
	data, err := io.ReadAll(io.NewSectionReader(file, start, 2*maxEventBytes))
	if err != nil {
		return nil, 0, err
	}
	if start > 0 {
		_, data, _ = bytes.Cut(data, []byte("\n"))
	}
	for line := range bytes.Lines(data) {
		var e api.Event
		if !bytes.HasSuffix(line, []byte("\n")) || json.Unmarshal(line, &e) != nil || e.ID == "" || e.Kind == "" || e.Time.IsZero() {
			damaged++
			continue
		}
		list = append(list, e)
	}
	return list, damaged, nil
}

// openHistory reads the events from previous runs from dir into e, and returns the history that keeps the events of
// e there.
func (e *events) openHistory(dir string) *history {
	h := &history{path: filepath.Join(dir, historyName), log: e.log, list: e}
	list, damaged, err := readHistory(h.path)
	switch {
	case err != nil:
		h.log.Warn("cannot read the events from previous runs", "file", h.path, "error", err)
	case damaged > 0:
		h.log.Warn("ignored damaged events from previous runs", "file", h.path, "lines", damaged)
	}
	e.restore(list)
	_, h.seen = e.since(0)
	return h
}

// run writes each event when it is added. After ctx ends, it writes the last events and returns. It does not wait
// for a hung disk.
func (h *history) run(ctx context.Context) error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		h.write(ctx)
	}()
	<-ctx.Done()
	select {
	case <-done:
	case <-time.After(lastWrite):
		h.log.Warn("the newest events are not on disk: a write is taking too long", "file", h.path)
	}
	return nil
}

func (h *history) write(ctx context.Context) {
	defer func() {
		if h.file != nil {
			h.file.Close()
		}
	}()
	calm := time.NewTimer(calmTime)
	defer calm.Stop()
	for {
		added := h.list.added.Next()
		if fresh, _ := h.list.since(h.seen); len(fresh) > 0 {
			h.note(h.add())
			calm.Reset(calmTime)
		}
		select {
		case <-ctx.Done():
			h.note(h.add())
			return
		case <-added:
		case <-calm.C:
			h.note(h.settle())
			if h.failed {
				calm.Reset(calmTime)
			}
		}
	}
}

// note records the result of a write. It logs only the first of several failures. After a failure, the
// next write replaces the whole file.
func (h *history) note(err error) {
	if err != nil && !h.failed {
		h.log.Warn("cannot write the events to disk", "file", h.path, "error", err)
	}
	if h.failed = err != nil; h.failed && h.file != nil {
		h.file.Close()
		h.file = nil
	}
}

// add appends the new events to the file.
func (h *history) add() error {
	if h.file == nil {
		return h.replace()
	}
	lines, count := h.take(h.seen)
	h.size, h.count = h.size+len(lines), h.count+count
	_, err := h.file.Write(lines)
	return err
}

// take returns the lines of the events after position, and how many there are.
func (h *history) take(position int) (lines []byte, count int) {
	list, newest := h.list.since(position)
	h.seen = newest
	for _, e := range list {
		lines = append(lines, e.line...)
	}
	return lines, len(list)
}

// settle syncs the file to disk, or replaces a file that has become too large.
func (h *history) settle() error {
	switch {
	case h.file == nil && !h.failed:
		return nil // no new events yet
	case h.file == nil, h.count > 2*maxEvents, h.size > 2*maxEventBytes:
		return h.replace()
	}
	return h.file.Sync()
}

// replace writes the whole file.
func (h *history) replace() error {
	if h.file != nil {
		h.file.Close()
		h.file = nil
	}
	lines, count := h.take(0)
	if err := durable.Replace(h.path, lines); err != nil {
		return err
	}
	file, err := os.OpenFile(h.path, os.O_APPEND|os.O_WRONLY, 0o600)
	h.file, h.size, h.count = file, len(lines), count
	return err
}
