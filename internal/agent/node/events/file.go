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

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

const (
	fileName = "events"
	// calmTime is the time without events after which the file is synced to disk, or replaced, so that raft's
	// writes during a failover do not wait for that.
	calmTime = 2 * time.Second
	// lastWrite is how long a stopping agent waits for the last write to its history.
	lastWrite = time.Second
)

// A Source has the lines of a File.
type Source interface {
	// Added returns a channel that is closed when there are new lines.
	Added() <-chan struct{}
	// Lines returns the lines after a position, and the position of the last one. Position 0 asks for all that is kept.
	Lines(after int) (lines []byte, newest int)
}

// A File keeps a part of a node's history in a file in its data directory, one JSON object per line. A
// dedicated goroutine writes the file, because a disk can hang. If the file cannot be written, only the history is
// lost.
type File struct {
	path string
	log  *slog.Logger
	list Source
	// Touch makes the file's time of modification a sign of life. It must be set before Run.
	Touch bool

	seen   int      // position in list of the newest event that was written, or attempted
	file   *os.File // nil: the next write replaces the whole file
	size   int      // bytes that were appended
	count  int      // lines that were appended
	failed bool     // the last attempt to write failed
}

// NewFile returns the File that keeps the lines of source at path. Its first write replaces the file.
func NewFile(path string, source Source, log *slog.Logger) *File {
	_, seen := source.Lines(0)
	return &File{path: path, log: log, list: source, seen: seen}
}

// ReadFile returns the valid objects in the last limit bytes of a File, and its time of modification. It logs what it
// cannot read. holed means that a damaged line precedes a valid one, which no interrupted write explains.
func ReadFile[T any](path string, limit int64, valid func(T) bool, log *slog.Logger) (list []T, touched time.Time, holed bool) {
	list, damaged, holed, err := readLines(path, limit, valid)
	switch {
	case err != nil:
		log.Warn("cannot read the events from previous runs", "file", path, "error", err)
	case damaged > 0:
		log.Warn("ignored damaged events from previous runs", "file", path, "lines", damaged)
	}
	if info, err := os.Stat(path); err == nil {
		touched = info.ModTime()
	}
	return list, touched, holed
}

func isEvent(e api.Event) bool { return e.ID != "" && e.Kind != "" && !e.Time.IsZero() }

// readLines returns the objects in the file at path, oldest first, and the number of damaged lines. It
// reads only the end of a file that is too large. A missing file has no objects.
func readLines[T any](path string, limit int64, valid func(T) bool) (list []T, damaged int, holed bool, err error) {
	file, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, 0, false, nil
	}
	if err != nil {
		return nil, 0, false, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, 0, false, err
	}
	if !info.Mode().IsRegular() {
		return nil, 0, false, fmt.Errorf("%s is not a regular file", path)
	}
	start := max(0, info.Size()-limit)
	data, err := io.ReadAll(io.NewSectionReader(file, start, limit))
	if err != nil {
		return nil, 0, false, err
	}
	if start > 0 {
		_, data, _ = bytes.Cut(data, []byte("\n"))
	}
	for line := range bytes.Lines(data) {
		var e T
		if !bytes.HasSuffix(line, []byte("\n")) || json.Unmarshal(line, &e) != nil || !valid(e) {
			damaged++
			continue
		}
		list, holed = append(list, e), damaged > 0
	}
	return list, damaged, holed, nil
}

// OpenFile reads the events from previous runs from dir into e, and returns the File that keeps the events of
// e there. It must be called before e is used.
func (e *Log) OpenFile(dir string) *File {
	path := filepath.Join(dir, fileName)
	// The file has a whole Log, and what was appended before it is replaced.
	list, alive, _ := ReadFile(path, 4*maxEventBytes, isEvent, e.log)
	e.restore(list)
	e.alive = alive
	f := NewFile(path, e, e.log)
	f.Touch = true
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
	for added, news := f.list.Added(), true; ; {
		if news {
			added, news = f.list.Added(), false
			f.note(f.add())
			calm.Reset(calmTime)
		}
		var touch <-chan time.Time
		// A file that lacks lines must not look current.
		if f.Touch && !f.failed {
			touch = time.After(quiet.UntilBeat(spans.CopyInterval))
		}
		select {
		case <-ctx.Done():
			f.note(f.add())
			return
		case <-added:
			news = true
		case now := <-touch:
			_ = os.Chtimes(f.path, now, now) // after a failure, an outage only looks longer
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
	lines, newest := f.list.Lines(f.seen)
	switch {
	case len(lines) == 0 && !f.failed:
		return nil
	case f.file == nil, f.size > 2*maxEventBytes:
		return f.replace()
	}
	f.seen, f.size, f.count = newest, f.size+len(lines), f.count+bytes.Count(lines, []byte("\n"))
	_, err := f.file.Write(lines)
	return err
}

// settle syncs the file to disk, or replaces a file that has become too large.
func (f *File) settle() error {
	switch {
	case f.file == nil && !f.failed:
		return nil // no new events yet
	case f.file == nil, f.count > maxEvents, f.size > maxEventBytes:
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
	lines, newest := f.list.Lines(0)
	f.seen = newest
	if err := durable.Replace(f.path, lines); err != nil {
		return err
	}
	file, err := os.OpenFile(f.path, os.O_APPEND|os.O_WRONLY, 0o600)
	f.file, f.size, f.count = file, 0, 0
	return err
}
