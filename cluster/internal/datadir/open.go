package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
)

// OpenStore opens raft.db in the disk's directory, and creates the file if isNew is true. Errors
// match ErrDamaged when the file is missing or damaged. A disk that refuses writes is no error for an existing file.
func OpenStore(disk *Disk, isNew bool) (*Store, error) {
	path := filepath.Join(disk.Dir, LogName)
	info, err := os.Stat(path)
	exists := !errors.Is(err, fs.ErrNotExist)
	switch {
	case !exists && !isNew:
		return nil, Damaged(disk.Dir, LogName, "is missing")
	case exists && err != nil:
		return nil, fmt.Errorf("raft log: %w", err)
	case exists && info.Size() == 0 && !isNew:
		return nil, Damaged(disk.Dir, LogName, "is empty")
	}
	s := &Store{disk: disk}
	err = disk.watch("open raft's log", 0, func() error {
		return safely(func() (err error) {
			if exists && info.Size() > 0 {
				if err := checkBolt(path); err != nil {
					return err
				}
			}
			if err := s.open(); err != nil && !s.readOnly {
				return err
			}
			s.file, err = os.Stat(path)
			return err
		})
	})
	var failed *fs.PathError
	switch {
	case err == nil:
		return s, nil
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, inUse(disk.Dir)
	case errors.As(err, &failed), durable.Refused(err):
		return nil, fmt.Errorf("raft log: %w", err)
	}
	return nil, Damaged(disk.Dir, LogName, "is damaged: "+err.Error())
}

func (s *Store) path() string { return filepath.Join(s.disk.Dir, LogName) }

// open opens the file for writing, which is a write itself. If that fails with a refusal, it opens the file for reading.
func (s *Store) open() error {
	open := func(readOnly bool) error {
		bolt, err := raftboltdb.New(raftboltdb.Options{
			Path:                    s.path(),
			BoltOptions:             &bbolt.Options{Timeout: time.Second, ReadOnly: readOnly},
			MsgpackUseNewTimeFormat: true,
		})
		if err == nil {
			s.BoltStore, s.readOnly = bolt, readOnly
		}
		return err
	}

	err := open(false)
	if durable.Refused(err) {
		_ = open(true) // otherwise the next read fails
	}
	return err
}

// resume prepares the first write after a refusal. The caller must hold writing.
func (s *Store) resume() error {
	if !s.readOnly && !s.refused {
		return nil
	}

	file, err := os.OpenFile(s.path(), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()

	// Only a start checks the files of a disk that was mounted again.
	if info, err := file.Stat(); err != nil || !os.SameFile(info, s.file) {
		return errors.New("another file has taken its place")
	}
	// If only the last sync was refused, bbolt would reuse the pages of a transaction that the disk still takes for the newest.
	if err := file.Sync(); err != nil || !s.readOnly {
		return err
	}

	s.opening.Lock()
	defer s.opening.Unlock()
	if err := s.BoltStore.Close(); err != nil {
		return err
	}
	return safely(s.open)
}
