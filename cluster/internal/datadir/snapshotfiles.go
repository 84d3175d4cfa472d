package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Names in a raft.FileSnapshotStore. See raft.md: unfinished-snapshots.
const (
	unfinishedSuffix = ".tmp"
	SnapshotContent  = "state.bin"
)

// TidySnapshots deletes the snapshots that could not be written. They would keep the disk full.
type TidySnapshots struct {
	raft.SnapshotStore
	Dir string // the data directory
}

// OpenSnapshots returns the snapshots in the data directory dir, of which raft keeps two. It needs no write.
func OpenSnapshots(dir string, log hclog.Logger) (TidySnapshots, error) {
	const retain = 2
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, retain, log)
	if err == nil {
		return TidySnapshots{SnapshotStore: files, Dir: dir}, nil
	}

	path := filepath.Join(dir, SnapshotsName)
	if _, unreadable := os.ReadDir(path); unreadable != nil {
		return TidySnapshots{}, fmt.Errorf("raft snapshots: %w", err)
	}

	// Only raft's test file has failed. See raft.md: snapshot-test-file.
	files = new(raft.FileSnapshotStore)
	for name, value := range map[string]any{"path": path, "retain": retain, "logger": log} {
		field := reflect.ValueOf(files).Elem().FieldByName(name)
		reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Set(reflect.ValueOf(value))
	}
	return TidySnapshots{SnapshotStore: files, Dir: dir}, nil
}

// Create implements raft.SnapshotStore.
func (s TidySnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, at, t)
	if err != nil {
		return nil, errors.Join(err, deleteUnfinished(s.Dir, fmt.Sprintf("%d-%d-", term, index)))
	}
	return tidySink{sink, s.Dir}, nil
}

type tidySink struct {
	raft.SnapshotSink
	dir string
}

// Close implements raft.SnapshotSink.
func (s tidySink) Close() error {
	return errors.Join(s.SnapshotSink.Close(), deleteUnfinished(s.dir, s.ID()))
}

// Cancel implements raft.SnapshotSink.
func (s tidySink) Cancel() error {
	err := s.SnapshotSink.Cancel()
	if err != nil { // the file is still open, and would keep its blocks
		_ = os.Truncate(filepath.Join(s.dir, SnapshotsName, s.ID()+unfinishedSuffix, SnapshotContent), 0)
	}
	return errors.Join(err, deleteUnfinished(s.dir, s.ID()))
}

// deleteUnfinished deletes the unfinished snapshots whose ids begin with prefix.
func deleteUnfinished(dir, prefix string) (err error) {
	list, _ := os.ReadDir(filepath.Join(dir, SnapshotsName)) // raft reports an unreadable directory
	for _, e := range list {
		if strings.HasPrefix(e.Name(), prefix) && strings.HasSuffix(e.Name(), unfinishedSuffix) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, SnapshotsName, e.Name())))
		}
	}
	return err
}
