package datadir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
)

// A Store implements raft.LogStore and raft.StableStore on a monitored disk. Each entry has a
// checksum.
//
// Raft panics when its store cannot return an entry or store a term. When the store cannot store
// entries, raft continues with an incomplete log. Therefore the methods that raft calls do not
// return after a failure. They repeat a write that the disk has refused. Otherwise they stop the node, and end raft's
// goroutine with runtime.Goexit before raft can acknowledge anything that is not on disk.
// See raft.md: store-errors.
type Store struct {
	*raftboltdb.BoltStore
	disk        *Disk
	Understands func(command []byte) error // see cluster.Replica.Readable; nil: all commands are readable

	Restored    uint64        // index of the snapshot from which the node has started; 0: none
	LastCommand atomic.Uint64 // no later entry is a command
	// LastConfiguration is the same for configurations. The lease needs it, and must not wait for raft.db.
	LastConfiguration atomic.Uint64

	term atomic.Uint64 // known to be durable; bbolt shows a value earlier

	opening sync.RWMutex // guards BoltStore, which changes when a disk that was read-only accepts writes
	left    atomic.Int64 // bytes of the reserve, if they are fewer than changeFloor

	writing   sync.Mutex  // guards the rest
	file      os.FileInfo // what was opened first
	readOnly  bool
	refused   bool  // the last write
	allocated int64 // the file has blocks up to here
}

var (
	_ raft.LogStore          = (*Store)(nil)
	_ raft.StableStore       = (*Store)(nil)
	_ raft.MonotonicLogStore = (*Store)(nil)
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

// view calls do, which reads.
func (s *Store) view(do func() error) error {
	s.opening.RLock()
	defer s.opening.RUnlock()
	return safely(do)
}

// update calls do, which writes about size bytes. It may be repeated if the disk has refused the write.
func (s *Store) update(size int, do func() error) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.resume(); err != nil {
		return err
	}

	s.replenish(size)
	err := safely(do)
	s.refused = durable.Refused(err)
	return err
}

// persist is update for raft. It returns only when do has succeeded.
func (s *Store) persist(what string, size int, do func() error) error {
	s.disk.insist(what, size, func() error { s.disk.Stall(); return s.update(size, do) })
	return nil
}

// Read reads the entry at index into log. The error is raft.ErrLogNotFound when there is none.
func (s *Store) Read(index uint64, log *raft.Log) error {
	if err := s.view(func() error { return s.BoltStore.GetLog(index, log) }); err != nil {
		return err
	}
	if len(log.Extensions) > 0 && string(log.Extensions) != string(checksum(log)) {
		return errors.New("wrong checksum")
	}
	log.Extensions = nil
	return nil
}

// readable returns an error that matches ErrTooOld if the state machine would skip the entry.
func (s *Store) readable(log *raft.Log) error {
	if s.Understands == nil || log.Type != raft.LogCommand {
		return nil
	}
	if err := s.Understands(log.Data); err != nil {
		return fmt.Errorf("%w: log entry %d: %w", ErrTooOld, log.Index, err)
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
func (s *Store) mustRead(what string, do func() error) error {
	err := s.view(do)
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		s.disk.fail(fmt.Sprintf("read %s of %s", what, LogName), err)
		runtime.Goexit()
	}
	return err
}

// FirstIndex implements raft.LogStore.
func (s *Store) FirstIndex() (index uint64, err error) {
	err = s.mustRead("the first entry", func() (err error) { index, err = s.BoltStore.FirstIndex(); return err })
	return index, err
}

// LastIndex implements raft.LogStore.
func (s *Store) LastIndex() (index uint64, err error) {
	err = s.mustRead("the last entry", func() (err error) { index, err = s.BoltStore.LastIndex(); return err })
	return index, err
}

// Get implements raft.StableStore.
func (s *Store) Get(key []byte) (value []byte, err error) {
	err = s.mustRead("a value", func() (err error) { value, err = s.BoltStore.Get(key); return err })
	return value, err
}

// GetUint64 implements raft.StableStore.
func (s *Store) GetUint64(key []byte) (value uint64, err error) {
	err = s.mustRead("a value", func() (err error) { value, err = s.BoltStore.GetUint64(key); return err })
	return value, err
}

// termKey is the key under which raft stores its term. See raft.md: bootstrap-term.
var termKey = []byte("CurrentTerm")

// Term returns raft's stored term, before raft runs. It is an error if there is none.
func (s *Store) Term() (term uint64, err error) {
	err = s.view(func() (err error) { term, err = s.BoltStore.GetUint64(termKey); return err })
	return term, err
}

// ResetTerm lets raft bootstrap again.
func (s *Store) ResetTerm() error {
	s.term.Store(0)
	return s.update(0, func() error { return s.BoltStore.SetUint64(termKey, 0) })
}

// GetLog implements raft.LogStore.
func (s *Store) GetLog(index uint64, log *raft.Log) error {
	err := s.Read(index, log)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		s.disk.fail(fmt.Sprintf("read entry %d of %s", index, LogName), err)
		runtime.Goexit()
	}
	return err
}

// StoreLog implements raft.LogStore.
func (s *Store) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
func (s *Store) StoreLogs(logs []*raft.Log) error {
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
func (s *Store) noteStored(logs ...*raft.Log) {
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
	note(&s.LastCommand, raft.LogCommand)
	note(&s.LastConfiguration, raft.LogConfiguration)
}

// DeleteRange implements raft.LogStore.
func (s *Store) DeleteRange(first, last uint64) error {
	s.noteDropped(first, last)
	return s.persist("truncate raft's log", 0, func() error { return s.BoltStore.DeleteRange(first, last) })
}

// IsMonotonic implements raft.MonotonicLogStore. Raft then deletes the log when it installs a
// snapshot, instead of leaving a gap.
func (s *Store) IsMonotonic() bool { return true }

// Set implements raft.StableStore.
func (s *Store) Set(key, value []byte) error {
	return s.persist("store raft's vote", 0, func() error { return s.BoltStore.Set(key, value) })
}

// SetUint64 implements raft.StableStore.
func (s *Store) SetUint64(key []byte, value uint64) error {
	isTerm := string(key) == string(termKey)
	if isTerm && value != 0 && s.term.Load() == value { // a leader must be able to step down without its disk
		return nil
	}
	err := s.persist("store raft's term", 0, func() error { return s.BoltStore.SetUint64(key, value) })
	if isTerm && err == nil {
		s.term.Store(value)
	}
	return err
}

// Check reads the whole log, which follows snapshot if that is not nil, and returns the index of the
// newest entry. Errors match ErrDamaged when an entry is missing or damaged, or when the log ends
// before reached.
func (s *Store) Check(snapshot *raft.SnapshotMeta, reached Position) (lastIndex uint64, err error) {
	var base Position
	if snapshot != nil {
		base = Position{Term: snapshot.Term, Index: snapshot.Index}
	}
	var first, last, term uint64
	err = s.view(func() (err error) {
		if first, err = s.BoltStore.FirstIndex(); err != nil {
			return err
		}
		if last, err = s.BoltStore.LastIndex(); err != nil {
			return err
		}
		if term, err = s.BoltStore.GetUint64(termKey); errors.Is(err, raftboltdb.ErrKeyNotFound) {
			return nil
		}
		return err
	})
	if err != nil {
		return 0, Damaged(s.disk.Dir, LogName, "is damaged: "+err.Error())
	}
	if last > base.Index && first > base.Index+1 {
		return 0, Damaged(s.disk.Dir, SnapshotsName, fmt.Sprintf("has no readable snapshot of entries 1 to %d, which %s lacks", first-1, LogName))
	}
	s.LastConfiguration.Store(base.Index)
	for i := first; i <= last && last > 0; i++ {
		var entry raft.Log
		err := s.Read(i, &entry)
		// Entries up to the snapshot may be missing: raft may have stopped after it had
		// installed the snapshot and before it had deleted the older log (raft.md: snapshot-gap).
		if err != nil && (i > base.Index || !errors.Is(err, raft.ErrLogNotFound)) {
			return 0, Damaged(s.disk.Dir, LogName, fmt.Sprintf("is damaged at entry %d: %v", i, err))
		}
		if err := s.readable(&entry); err != nil {
			return 0, fmt.Errorf("data directory %s: %w", s.disk.Dir, err)
		}
		if i > base.Index {
			s.noteStored(&entry)
		}
	}
	s.term.Store(term) // raft stores it again at its start, which must not need the disk
	s.Restored, last = base.Index, max(last, base.Index)
	if had := max(reached.Term, base.Term); term < had {
		return 0, Damaged(s.disk.Dir, LogName, fmt.Sprintf("is an older copy: its term is %d and was %d before", term, had))
	}
	if last < reached.Index {
		return 0, Damaged(s.disk.Dir, LogName, fmt.Sprintf("is an older copy: it ends at entry %d and ended at entry %d before", last, reached.Index))
	}
	return last, nil
}

// ChooseSnapshot returns the newest undamaged snapshot, which raft will restore, and the ids of all others.
// It returns no snapshot if none is undamaged and the log has all their entries.
func (s *Store) ChooseSnapshot(snaps raft.SnapshotStore) (chosen *raft.SnapshotMeta, unused []string, err error) {
	list, err := snaps.List() // newest first
	if err != nil {
		return nil, nil, fmt.Errorf("raft snapshots: %w", err)
	}
	for _, meta := range list {
		if chosen == nil {
			if err = Intact(snaps, meta); err == nil {
				chosen = meta
				continue
			}
			err = Damaged(s.disk.Dir, filepath.Join(SnapshotsName, meta.ID), "is damaged: "+err.Error())
		}
		unused = append(unused, meta.ID)
	}
	var entry raft.Log
	if err != nil && s.Read(1, &entry) == nil && s.Read(list[0].Index, &entry) == nil && entry.Term == list[0].Term {
		err = nil
	}
	return chosen, unused, err
}

// Intact returns nil if the snapshot exists and has the right checksum.
func Intact(snaps raft.SnapshotStore, meta *raft.SnapshotMeta) error {
	_, content, err := snaps.Open(meta.ID)
	if err != nil {
		return err
	}
	return content.Close()
}

// RestoreError returns the error with which fsm rejects a snapshot. Raft only logs it.
// See raft.md: restore-error.
func RestoreError(fsm raft.FSM, snaps raft.SnapshotStore, meta *raft.SnapshotMeta) error {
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
