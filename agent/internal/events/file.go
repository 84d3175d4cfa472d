package events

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
	"github.com/ipvs-ha/ipvs-ha/internal/quiet"
)

const (
	fileName = "events"
	// calmTime is the time without events after which the file is synced to disk, or replaced, so that raft's
	// writes during a failover do not wait for that.
	calmTime = 2 * time.Second
	// lastWrite is how long a stopping agent waits for the last write to its history.
	lastWrite = time.Second
)

// A File keeps the newest events of a node in a file in its data directory, one JSON object per line. A
// dedicated goroutine writes the file, because a disk can hang. If the file cannot be written, only the history is
// lost.
type File struct {
	path string
	log  *slog.Logger
	list *Log // the events to write

	seen   int      // position in list of the newest event that was written, or attempted
	file   *os.File // nil: the next write replaces the whole file
	size   int      // of the file, in bytes
	count  int      // of its lines
	failed bool     // the last attempt to write failed
}

// readFile returns the events in the file at path, oldest first, and the number of damaged lines. It
// reads only the end of a file that is too large. A missing file has no events.
func readFile(path string) (list []api.Event, damaged int, err error) {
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

// OpenFile reads the events from previous runs from dir into e, and returns the File that keeps the events of
// e there. It must be called before e is used.
func (e *Log) OpenFile(dir string) *File {
	f := &File{path: filepath.Join(dir, fileName), log: e.log, list: e}
	list, damaged, err := readFile(f.path)
	switch {
	case err != nil:
		f.log.Warn("cannot read the events from previous runs", "file", f.path, "error", err)
	case damaged > 0:
		f.log.Warn("ignored damaged events from previous runs", "file", f.path, "lines", damaged)
	}
	e.restore(list)
	if info, err := os.Stat(f.path); err == nil {
		e.alive = info.ModTime()
	}
	_, f.seen = e.since(0)
	return f
}

// Run writes each event when it is added. After ctx ends, it writes the last events and returns. It does not wait
// for a hung disk.
func (f *File) Run(ctx context.Context) error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.write(ctx)
	}()
	<-ctx.Done()
	select {
	case <-done:
	case <-time.After(lastWrite):
		f.log.Warn("the newest events are not on disk: a write is taking too long", "file", f.path)
	}
	return nil
}

func (f *File) write(ctx context.Context) {
	defer func() {
		if f.file != nil {
			f.file.Close()
		}
	}()
	calm := time.NewTimer(calmTime)
	defer calm.Stop()
	for {
		added := f.list.added.Next()
		if fresh, _ := f.list.since(f.seen); len(fresh) > 0 {
			f.note(f.add())
			calm.Reset(calmTime)
		}
		select {
		case <-ctx.Done():
			f.note(f.add())
			return
		case <-added:
		case now := <-time.After(quiet.UntilBeat(copyInterval)):
			_ = os.Chtimes(f.path, now, now) // for Log.alive; after a failure, an outage only looks longer
		case <-calm.C:
			f.note(f.settle())
			if f.failed {
				calm.Reset(calmTime)
			}
		}
	}
}

// note records the result of a write. It logs only the first of several failures. After a failure, the
// next write replaces the whole file.
func (f *File) note(err error) {
	if err != nil && !f.failed {
		f.log.Warn("cannot write the events to disk", "file", f.path, "error", err)
	}
	if f.failed = err != nil; f.failed && f.file != nil {
		f.file.Close()
		f.file = nil
	}
}

// add appends the new events to the file.
func (f *File) add() error {
	if f.file == nil {
		return f.replace()
	}
	lines, count := f.take(f.seen)
	f.size, f.count = f.size+len(lines), f.count+count
	_, err := f.file.Write(lines)
	return err
}

// take returns the lines of the events after position, and how many there are.
func (f *File) take(position int) (lines []byte, count int) {
	list, newest := f.list.since(position)
	f.seen = newest
	for _, e := range list {
		lines = append(lines, e.line...)
	}
	return lines, len(list)
}

// settle syncs the file to disk, or replaces a file that has become too large.
func (f *File) settle() error {
	switch {
	case f.file == nil && !f.failed:
		return nil // no new events yet
	case f.file == nil, f.count > 2*maxEvents, f.size > 2*maxEventBytes:
		return f.replace()
	}
	return f.file.Sync()
}

// replace writes the whole file.
func (f *File) replace() error {
	if f.file != nil {
		f.file.Close()
		f.file = nil
	}
	lines, count := f.take(0)
	if err := durable.Replace(f.path, lines); err != nil {
		return err
	}
	file, err := os.OpenFile(f.path, os.O_APPEND|os.O_WRONLY, 0o600)
	f.file, f.size, f.count = file, len(lines), count
	return err
}
