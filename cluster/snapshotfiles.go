package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"
)

// Names in a raft.FileSnapshotStore. See raft.md: unfinished-snapshots.
const (
	unfinishedSuffix = ".tmp"
	snapshotContent  = "state.bin"
)

// tidySnapshots deletes the snapshots that could not be written. They would keep the disk full.
type tidySnapshots struct {
	raft.SnapshotStore
	dir string // the data directory
}

// Create implements raft.SnapshotStore.
func (s tidySnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, at, t)
	if err != nil {
		return nil, errors.Join(err, deleteUnfinished(s.dir, fmt.Sprintf("%d-%d-", term, index)))
	}
	return tidySink{sink, s.dir}, nil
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
		_ = os.Truncate(filepath.Join(s.dir, snapshotsName, s.ID()+unfinishedSuffix, snapshotContent), 0)
	}
	return errors.Join(err, deleteUnfinished(s.dir, s.ID()))
}

// deleteUnfinished deletes the unfinished snapshots whose ids begin with prefix.
func deleteUnfinished(dir, prefix string) (err error) {
	list, _ := os.ReadDir(filepath.Join(dir, snapshotsName)) // raft reports an unreadable directory
	for _, e := range list {
		if strings.HasPrefix(e.Name(), prefix) && strings.HasSuffix(e.Name(), unfinishedSuffix) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, snapshotsName, e.Name())))
		}
	}
	return err
}

// largestSnapshot returns a size in bytes, or 0 without snapshots.
func largestSnapshot(dir string) (size int64) {
	list, _ := os.ReadDir(filepath.Join(dir, snapshotsName))
	for _, e := range list {
		if info, err := os.Stat(filepath.Join(dir, snapshotsName, e.Name(), snapshotContent)); err == nil {
			size = max(size, info.Size())
		}
	}
	return size
}
