package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// A store implements raft.LogStore and raft.StableStore on a monitored disk. Each entry has a
// checksum.
//
// Raft panics when its store cannot return an entry or store a term. When the store cannot store
// entries, raft continues with an incomplete log. Therefore the methods that raft calls do not
// return after a failure. They report the failure to disk, which stops the node, and end raft's
// goroutine with runtime.Goexit before raft can acknowledge anything that is not on disk.
// See raft.md: store-errors.
type store struct {
	*raftboltdb.BoltStore
	disk        *disk
	understands func(command []byte) error // see cluster.Replica.Readable; nil: all commands are readable

	restored    uint64        // index of the snapshot from which the node has started; 0: none
	lastCommand atomic.Uint64 // no later entry is a command
	// lastConfiguration is the same for configurations. The lease needs it, and must not wait for raft.db.
	lastConfiguration atomic.Uint64
}

var (
	_ raft.LogStore          = (*store)(nil)
	_ raft.StableStore       = (*store)(nil)
	_ raft.MonotonicLogStore = (*store)(nil)
)

// safely calls do and converts a panic to an error. bbolt panics on a damaged page. Access to its
// memory map faults where the file was truncated or the disk fails to read.
func safely(do func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("damaged page: %v", p)
		}
	}()
	return do()
}

// persist calls do, which writes about size bytes. If do fails, persist does not return.
func (s *store) persist(what string, size int, do func() error) error {
	if err := s.disk.watch(what, size, func() error { return safely(do) }); err != nil {
		s.disk.fail(what, err)
		runtime.Goexit()
	}
	return nil
}

// read reads the entry at index into log. The error is raft.ErrLogNotFound when there is none.
func (s *store) read(index uint64, log *raft.Log) error {
	if err := safely(func() error { return s.BoltStore.GetLog(index, log) }); err != nil {
		return err
	}
	if len(log.Extensions) > 0 && string(log.Extensions) != string(checksum(log)) {
		return errors.New("wrong checksum")
	}
	log.Extensions = nil
	return nil
}

// readable returns an error that matches ErrTooOld if the state machine would skip the entry.
func (s *store) readable(log *raft.Log) error {
	if s.understands == nil || log.Type != raft.LogCommand {
		return nil
	}
	if err := s.understands(log.Data); err != nil {
		return fmt.Errorf("%w: log entry %d: %w", dirErrTooOld, log.Index, err)
	}
	return nil
}

// checksum returns the CRC-32 of an entry. The store saves the checksum in the field
// Extensions, which raft reserves for stores.
func checksum(log *raft.Log) []byte {
	head := binary.BigEndian.AppendUint64(nil, log.Index)
	head = binary.BigEndian.AppendUint64(head, log.Term)
	sum := crc32.ChecksumIEEE(append(head, byte(log.Type)))
	return binary.BigEndian.AppendUint32(nil, crc32.Update(sum, crc32.IEEETable, log.Data))
}

// mustRead calls do, a read by raft. If do fails because the file is damaged, mustRead does not
// return.
func (s *store) mustRead(what string, do func() error) error {
	err := safely(do)
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		s.disk.fail(fmt.Sprintf("read %s of %s", what, logName), err)
		runtime.Goexit()
	}
	return err
}

// FirstIndex implements raft.LogStore.
func (s *store) FirstIndex() (index uint64, err error) {
	err = s.mustRead("the first entry", func() (err error) { index, err = s.BoltStore.FirstIndex(); return err })
	return index, err
}

// LastIndex implements raft.LogStore.
func (s *store) LastIndex() (index uint64, err error) {
	err = s.mustRead("the last entry", func() (err error) { index, err = s.BoltStore.LastIndex(); return err })
	return index, err
}

// Get implements raft.StableStore.
func (s *store) Get(key []byte) (value []byte, err error) {
	err = s.mustRead("a value", func() (err error) { value, err = s.BoltStore.Get(key); return err })
	return value, err
}

// GetUint64 implements raft.StableStore.
func (s *store) GetUint64(key []byte) (value uint64, err error) {
	err = s.mustRead("a value", func() (err error) { value, err = s.BoltStore.GetUint64(key); return err })
	return value, err
}

// termKey is the key under which raft stores its term. See raft.md: bootstrap-term.
var termKey = []byte("CurrentTerm")

// term returns raft's stored term, before raft runs. It is an error if there is none.
func (s *store) term() (term uint64, err error) {
	err = safely(func() (err error) { term, err = s.BoltStore.GetUint64(termKey); return err })
	return term, err
}

// resetTerm lets raft bootstrap again.
func (s *store) resetTerm() error { return s.BoltStore.SetUint64(termKey, 0) }

// GetLog implements raft.LogStore.
func (s *store) GetLog(index uint64, log *raft.Log) error {
	err := s.read(index, log)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		s.disk.fail(fmt.Sprintf("read entry %d of %s", index, logName), err)
		runtime.Goexit()
	}
	return err
}

// StoreLog implements raft.LogStore.
func (s *store) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
func (s *store) StoreLogs(logs []*raft.Log) error {
	size := 0
	summed := make([]raft.Log, len(logs)) // copies, because raft still uses the originals
	pointers := make([]*raft.Log, len(logs))
	for i, l := range logs {
		if err := s.readable(l); err != nil {
			s.disk.stop(err)
			runtime.Goexit()
		}
		size += len(l.Data)
		summed[i] = *l
		summed[i].Extensions = checksum(l)
		pointers[i] = &summed[i]
	}
	err := s.persist("append to raft's log", size, func() error { return s.BoltStore.StoreLogs(pointers) })
	s.noteStored(logs...)
	return err
}

// noteStored updates lastCommand and lastConfiguration for the entries with which the log now ends.
func (s *store) noteStored(logs ...*raft.Log) {
	note := func(newest *atomic.Uint64, kind raft.LogType) {
		last := newest.Load()
		for _, l := range logs {
			if l.Type == kind {
				last = l.Index
			} else {
				last = min(last, l.Index-1) // it may replace one
			}
		}
		newest.Store(last)
	}
	note(&s.lastCommand, raft.LogCommand)
	note(&s.lastConfiguration, raft.LogConfiguration)
}

// DeleteRange implements raft.LogStore.
func (s *store) DeleteRange(first, last uint64) error {
	return s.persist("truncate raft's log", 0, func() error { return s.BoltStore.DeleteRange(first, last) })
}

// IsMonotonic implements raft.MonotonicLogStore. Raft then deletes the log when it installs a
// snapshot, instead of leaving a gap.
func (s *store) IsMonotonic() bool { return true }

// Set implements raft.StableStore.
func (s *store) Set(key, value []byte) error {
	return s.persist("store raft's vote", 0, func() error { return s.BoltStore.Set(key, value) })
}

// SetUint64 implements raft.StableStore.
func (s *store) SetUint64(key []byte, value uint64) error {
	return s.persist("store raft's term", 0, func() error { return s.BoltStore.SetUint64(key, value) })
}

// openStore opens raft.db in the disk's directory, and creates the file if isNew is true. Errors
// match ErrDamaged when the file is missing or damaged.
func openStore(disk *disk, isNew bool) (*store, error) {
	path := filepath.Join(disk.dir, logName)
	info, err := os.Stat(path)
	exists := !errors.Is(err, fs.ErrNotExist)
	switch {
	case !exists && !isNew:
		return nil, damaged(disk.dir, logName, "is missing")
	case exists && err != nil:
		return nil, fmt.Errorf("raft log: %w", err)
	case exists && info.Size() == 0 && !isNew:
		return nil, damaged(disk.dir, logName, "is empty")
	}
	s := &store{disk: disk}
	err = disk.watch("open raft's log", 0, func() error {
		return safely(func() (err error) {
			if exists && info.Size() > 0 {
				if err := checkBolt(path); err != nil {
					return err
				}
			}
			s.BoltStore, err = raftboltdb.New(raftboltdb.Options{
				Path:                    path,
				BoltOptions:             &bbolt.Options{Timeout: time.Second},
				MsgpackUseNewTimeFormat: true,
			})
			return err
		})
	})
	var failed *fs.PathError
	switch {
	case err == nil:
		return s, nil
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, inUse(disk.dir)
	case errors.As(err, &failed):
		return nil, fmt.Errorf("raft log: %w", err)
	}
	return nil, damaged(disk.dir, logName, "is damaged: "+err.Error())
}

// check reads the whole log, which follows snapshot if that is not nil, and returns the index of the
// newest entry. Errors match ErrDamaged when an entry is missing or damaged, or when the log ends
// before reached.
func (s *store) check(snapshot *raft.SnapshotMeta, reached position) (lastIndex uint64, err error) {
	var base position
	if snapshot != nil {
		base = position{Term: snapshot.Term, Index: snapshot.Index}
	}
	var first, last, term uint64
	err = safely(func() (err error) {
		if first, err = s.BoltStore.FirstIndex(); err != nil {
			return err
		}
		if last, err = s.BoltStore.LastIndex(); err != nil {
			return err
		}
		if term, err = s.term(); errors.Is(err, raftboltdb.ErrKeyNotFound) {
			return nil
		}
		return err
	})
	if err != nil {
		return 0, damaged(s.disk.dir, logName, "is damaged: "+err.Error())
	}
	if last > base.Index && first > base.Index+1 {
		return 0, damaged(s.disk.dir, snapshotsName, fmt.Sprintf("has no readable snapshot of entries 1 to %d, which %s lacks", first-1, logName))
	}
	s.lastConfiguration.Store(base.Index)
	for i := first; i <= last && last > 0; i++ {
		var entry raft.Log
		err := s.read(i, &entry)
		// Entries up to the snapshot may be missing: raft may have stopped after it had
		// installed the snapshot and before it had deleted the older log (raft.md: snapshot-gap).
		if err != nil && (i > base.Index || !errors.Is(err, raft.ErrLogNotFound)) {
			return 0, damaged(s.disk.dir, logName, fmt.Sprintf("is damaged at entry %d: %v", i, err))
		}
		if err := s.readable(&entry); err != nil {
			return 0, fmt.Errorf("data directory %s: %w", s.disk.dir, err)
		}
		if i > base.Index {
			s.noteStored(&entry)
		}
	}
	s.restored, last = base.Index, max(last, base.Index)
	if had := max(reached.Term, base.Term); term < had {
		return 0, damaged(s.disk.dir, logName, fmt.Sprintf("is an older copy: its term is %d and was %d before", term, had))
	}
	if last < reached.Index {
		return 0, damaged(s.disk.dir, logName, fmt.Sprintf("is an older copy: it ends at entry %d and ended at entry %d before", last, reached.Index))
	}
	return last, nil
}

// chooseSnapshot returns the newest undamaged snapshot, which raft will restore, and the ids of all others.
// It returns no snapshot if none is undamaged and the log has all their entries.
func (s *store) chooseSnapshot(snaps raft.SnapshotStore) (chosen *raft.SnapshotMeta, unused []string, err error) {
	list, err := snaps.List() // newest first
	if err != nil {
		return nil, nil, fmt.Errorf("raft snapshots: %w", err)
	}
	for _, meta := range list {
		if chosen == nil {
			if err = intact(snaps, meta); err == nil {
				chosen = meta
				continue
			}
			err = damaged(s.disk.dir, filepath.Join(snapshotsName, meta.ID), "is damaged: "+err.Error())
		}
		unused = append(unused, meta.ID)
	}
	var entry raft.Log
	if err != nil && s.read(1, &entry) == nil && s.read(list[0].Index, &entry) == nil && entry.Term == list[0].Term {
		err = nil
	}
	return chosen, unused, err
}

// intact returns nil if the snapshot exists and has the right checksum.
func intact(snaps raft.SnapshotStore, meta *raft.SnapshotMeta) error {
	_, content, err := snaps.Open(meta.ID)
	if err != nil {
		return err
	}
	return content.Close()
}

// restoreError returns the error with which fsm rejects a snapshot. Raft only logs it.
// See raft.md: restore-error.
func restoreError(fsm raft.FSM, snaps raft.SnapshotStore, meta *raft.SnapshotMeta) error {
	if meta == nil {
		return nil
	}
	_, content, err := snaps.Open(meta.ID)
	if err != nil {
		return err
	}
	defer content.Close()
	if err := fsm.Restore(content); err != nil {
		return fmt.Errorf("snapshot %s: %w", meta.ID, err)
	}
	return nil
}
