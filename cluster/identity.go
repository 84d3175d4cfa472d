package cluster

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"golang.org/x/sys/unix"
)

// stampKey is the key of the stamp in raft.db.
var stampKey = []byte(identityName)

// A stamp identifies a version of node.json. raft.db holds a copy, which shows when either
// file was replaced by an older one or by another node's. An update writes node.json
// first, so after a crash its revision may be one higher than the stamp's, but never lower.
type stamp struct {
	ID       string `json:"id"`
	Revision uint64 `json:"revision"`
	Sum      uint32 `json:"sum"` // CRC-32 of node.json
}

// An identity is the record of a data directory and the lock on that directory.
type identity struct {
	dir     string
	disk    *disk
	lock    atomic.Pointer[os.File] // nil only while unsaved
	unsaved bool                    // the record is new, and not on disk yet; see create
	log     *store                  // raft.db, which holds the stamp; nil until bind

	writing sync.Mutex // guards sum; update holds it while it writes
	sum     uint32     // of node.json
	mu      sync.Mutex // guards rec; not held during writes
	rec     record
}

// openIdentity locks the disk's directory and reads its record. For an empty directory it
// creates a record with a new id. It fails when another process is using the directory, when the
// directory belongs to a different cluster, with ErrDamaged when the record is missing or damaged,
// and with ErrRemoved or ErrCopied when the node must not run again.
func openIdentity(disk *disk, cluster string) (_ *identity, err error) {
	dir := disk.dir
	i := &identity{dir: dir, disk: disk}
	defer func() {
		if err != nil {
			i.close()
		}
	}()
	unlocked := i.takeLock()
	data, err := os.ReadFile(i.path())
	if unlocked != nil && (!unwritable(unlocked) || !errors.Is(err, fs.ErrNotExist)) {
		return nil, unlocked
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		// With a new id for an old log, the cluster could count this node twice.
		if hasLog(dir) {
			return nil, damaged(dir, identityName, "is missing")
		}
		i.rec, i.unsaved = record{ID: randomID(), Cluster: cluster}, true
		if err := i.create(); err != nil && !unwritable(err) { // Run waits for the disk
			return nil, err
		}
	case err != nil:
		return nil, fmt.Errorf("identity: %w", err)
	default:
		if err := json.Unmarshal(data, &i.rec); err != nil {
			return nil, damaged(dir, identityName, "is damaged: "+err.Error())
		}
		if i.rec.ID == "" || i.rec.Cluster == "" {
			return nil, damaged(dir, identityName, "is damaged: the node's id or the cluster's name is missing")
		}
		i.sum = crc32.ChecksumIEEE(data)
	}
	if i.rec.Cluster != cluster {
		return nil, fmt.Errorf("data directory %s belongs to cluster %q, not %q: correct cluster.name or, to start as a new node without its table, delete the directory", dir, i.rec.Cluster, cluster)
	}
	if i.rec.Superseded {
		if err := i.setAside(data); err != nil {
			return nil, fmt.Errorf("data directory %s: move the files of the superseded node aside: %w", dir, err)
		}
	}
	if i.rec.Copied {
		return nil, fmt.Errorf("data directory %s: %w, and another node is running with the copy; to join as a new node, delete this directory", dir, dirErrCopied)
	}
	if i.rec.Removed {
		return nil, fmt.Errorf("data directory %s: %w; to join as a new node, run ipvsadm -C and delete the directory", dir, dirErrRemoved)
	}
	return i, nil
}

// takeLock creates and locks the directory, unless it has done so before.
func (i *identity) takeLock() error {
	if i.lock.Load() != nil {
		return nil
	}
	if err := os.MkdirAll(i.dir, 0o700); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	path := filepath.Join(i.dir, "lock")
	lock, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if errors.Is(err, unix.EROFS) { // only NFS needs a writable file for a lock
		lock, err = os.OpenFile(path, os.O_RDONLY|os.O_CREATE, 0o600)
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		lock.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return inUse(i.dir)
		}
		return fmt.Errorf("lock the data directory %s: %w", i.dir, err)
	}
	i.lock.Store(lock)
	return nil
}

// create saves the record of a new node, unless it is on disk.
func (i *identity) create() error {
	if !i.unsaved {
		return nil
	}
	if err := i.takeLock(); err != nil {
		return err
	}
	if _, err := os.Stat(i.path()); err == nil || hasLog(i.dir) { // for example, a disk was mounted here
		i.disk.fail("create "+identityName, errors.New("a node's files have appeared meanwhile; start the agent again"))
		return i.disk.failure()
	}
	err := i.save(i.get())
	i.unsaved = err != nil
	return err
}

func (i *identity) path() string { return filepath.Join(i.dir, identityName) }

// get returns the record. The caller must not change the values that it points to.
func (i *identity) get() record {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.rec
}

// hasLog reports whether dir contains raft's log or a snapshot.
func hasLog(dir string) bool {
	if _, err := os.Stat(filepath.Join(dir, logName)); err == nil {
		return true
	}
	snapshots, _ := os.ReadDir(filepath.Join(dir, snapshotsName))
	return len(snapshots) > 0
}

// update changes the record with f and returns the new record once it is on disk. If f or writing
// node.json fails, the record is unchanged. If only writing the stamp fails,
// the node stops: the disk has failed.
func (i *identity) update(f func(*record) error) (record, error) {
	i.writing.Lock()
	defer i.writing.Unlock()
	before := i.get()
	next := before
	if err := f(&next); err != nil {
		return before, err
	}
	if i.log != nil || next.Revision > 0 {
		next.Revision++
	}
	if err := i.save(next); err != nil {
		return before, err
	}
	return next, i.writeStamp()
}

// save replaces the record, first on disk and then in memory. Only create and update
// call it.
func (i *identity) save(r record) error {
	data, err := encode(r)
	if err == nil {
		err = i.disk.replace(i.path(), data)
	}
	if err != nil {
		return fmt.Errorf("identity: %w", err)
	}
	i.sum = crc32.ChecksumIEEE(data)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.rec = r
	return nil
}

// bind compares the record with the stamp in raft.db. From then on, each update also writes the
// stamp. Errors match ErrDamaged when the files belong to different nodes, or when one file is
// older than the other.
func (i *identity) bind(log *store) error {
	rec := i.get()
	var s stamp
	err := safely(func() error {
		data, err := log.BoltStore.Get(stampKey)
		if err != nil {
			return err
		}
		return json.Unmarshal(data, &s)
	})
	switch {
	case errors.Is(err, raftboltdb.ErrKeyNotFound):
		if rec.Revision > 0 {
			return damaged(i.dir, logName, "is a new log")
		}
	case err != nil:
		return damaged(i.dir, logName, "is damaged: "+err.Error())
	case s.ID != rec.ID:
		return damaged(i.dir, logName, fmt.Sprintf("is the log of node %s, not of %s", s.ID, rec.ID))
	case s.Revision > rec.Revision:
		return damaged(i.dir, identityName, "is an older copy")
	case s.Revision+1 < rec.Revision:
		return damaged(i.dir, logName, "is an older copy")
	case s.Revision == rec.Revision && s.Sum != i.sum:
		return damaged(i.dir, identityName, "was changed: its checksum is wrong")
	}
	i.log = log
	return nil
}

// writeStamp writes the record's stamp to raft.db. Before bind it does nothing.
func (i *identity) writeStamp() error {
	if i.log == nil {
		return nil
	}
	rec := i.get()
	data, err := json.Marshal(stamp{ID: rec.ID, Revision: rec.Revision, Sum: i.sum})
	if err == nil {
		err = i.disk.watch("write "+logName, 0, func() error {
			return safely(func() error { return i.log.BoltStore.Set(stampKey, data) })
		})
	}
	if err != nil {
		i.disk.fail("write "+logName, err)
		return fmt.Errorf("identity: %w", err)
	}
	return nil
}

func (i *identity) close() error {
	if lock := i.lock.Load(); lock != nil {
		return lock.Close()
	}
	return nil
}

// encode returns v as indented JSON, for a file.
func encode(v any) ([]byte, error) {
	data, err := json.MarshalIndent(v, "", "  ")
	return append(data, '\n'), err
}

// randomID returns 16 random hex digits.
func randomID() string {
	var b [8]byte
	rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}
