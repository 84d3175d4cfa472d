package datadir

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

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
)

// StampKey is the key of the stamp in raft.db.
var StampKey = []byte(IdentityName)

// A stamp identifies a version of node.json. raft.db holds a copy, which shows when either
// file was replaced by an older one or by another node's. An update writes node.json
// first, so after a crash its revision may be one higher than the stamp's, but never lower.
type stamp struct {
	ID       string `json:"id"`
	Revision uint64 `json:"revision"`
	Sum      uint32 `json:"sum"` // CRC-32 of node.json
}

// An Identity is the record of a data directory and the lock on that directory.
type Identity struct {
	dir     string
	disk    *Disk
	lock    atomic.Pointer[os.File] // nil only while unsaved
	unsaved bool                    // the record is new, and not on disk yet; see create
	log     *Store                  // raft.db, which holds the stamp; nil until Bind

	writing   sync.Mutex // guards sum and unstamped; Update holds it while it writes
	sum       uint32     // of node.json
	unstamped bool       // raft.db lacks the stamp of rec
	mu        sync.Mutex // guards rec; not held during writes
	rec       Record
}

// OpenIdentity locks the disk's directory and reads its record. For an empty directory it
// creates a record with a new id. It fails when another process is using the directory, when the
// directory belongs to a different cluster, with ErrDamaged when the record is missing or damaged,
// and with ErrRemoved or ErrCopied when the node must not run again.
func OpenIdentity(disk *Disk, cluster string) (_ *Identity, err error) {
	dir := disk.Dir
	i := &Identity{dir: dir, disk: disk}
	defer func() {
		if err != nil {
			i.Close()
		}
	}()
	unlocked := i.takeLock()
	data, err := os.ReadFile(i.path())
	if unlocked != nil && (!durable.Refused(unlocked) || !errors.Is(err, fs.ErrNotExist)) {
		return nil, unlocked
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		// With a new id for an old log, the cluster could count this node twice.
		if HasLog(dir) {
			return nil, Damaged(dir, IdentityName, "is missing")
		}
		i.rec, i.unsaved = Record{ID: RandomID(), Cluster: cluster}, true
		if err := i.create(); err != nil && !durable.Refused(err) { // Node.Run waits for the disk
			return nil, err
		}
	case err != nil:
		return nil, fmt.Errorf("identity: %w", err)
	default:
		if err := i.decode(data); err != nil {
			return nil, err
		}
		i.sum = crc32.ChecksumIEEE(data)
	}
	if err := i.checkCluster(cluster); err != nil {
		return nil, err
	}
	if i.rec.Superseded {
		if err := i.setAside(data); err != nil {
			return nil, fmt.Errorf("data directory %s: move the files of the superseded node aside: %w", dir, err)
		}
	}
	if i.rec.Copied {
		return nil, fmt.Errorf("data directory %s: %w, and another node is running with the copy; to join as a new node, delete this directory", dir, ErrCopied)
	}
	if i.rec.Removed {
		return nil, fmt.Errorf("data directory %s: %w; to join as a new node, run ipvsadm -C and delete the directory", dir, ErrRemoved)
	}
	return i, nil
}

// takeLock creates and locks the directory, unless it has done so before.
func (i *Identity) takeLock() error {
	if i.lock.Load() != nil {
		return nil
	}
	if err := os.MkdirAll(i.dir, 0o700); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	path := filepath.Join(i.dir, lockName)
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
func (i *Identity) create() error {
	if !i.unsaved {
		return nil
	}
	if err := i.takeLock(); err != nil {
		return err
	}
	if _, err := os.Stat(i.path()); err == nil || HasLog(i.dir) { // for example, a disk was mounted here
		i.disk.fail("create "+IdentityName, errors.New("a node's files have appeared meanwhile; start the agent again"))
		return i.disk.Failure()
	}
	err := i.save(i.Get())
	i.unsaved = err != nil
	return err
}

func (i *Identity) path() string { return filepath.Join(i.dir, IdentityName) }

// Get returns the record. The caller must not change the values that it points to.
func (i *Identity) Get() Record {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.rec
}

// HasLog reports whether dir contains raft's log or a snapshot.
func HasLog(dir string) bool {
	if _, err := os.Stat(filepath.Join(dir, LogName)); err == nil {
		return true
	}
	snapshots, _ := os.ReadDir(filepath.Join(dir, SnapshotsName))
	return len(snapshots) > 0
}

// Update changes the record with f and returns the new record once it is on disk. If f or writing
// node.json fails, the record is unchanged. If the disk refuses only the stamp, the next update
// begins with that. If the stamp fails otherwise, the node stops: the disk has failed.
func (i *Identity) Update(f func(*Record) error) (Record, error) {
	i.writing.Lock()
	defer i.writing.Unlock()
	before := i.Get()
	next := before
	if err := f(&next); err != nil {
		return before, err
	}
	if err := i.stamp(); err != nil { // node.json may be only one revision ahead
		return before, err
	}
	if i.log != nil || next.Revision > 0 {
		next.Revision++
	}
	if err := i.save(next); err != nil {
		return before, err
	}
	i.unstamped = i.log != nil
	return next, i.WriteStamp()
}

// save replaces the record, first on disk and then in memory. Only create and Update
// call it.
func (i *Identity) save(r Record) error {
	data, err := Encode(r)
	if err == nil {
		err = i.disk.Replace(i.path(), data)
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

// Bind compares the record with the stamp in raft.db. From then on, each update also writes the
// stamp. Errors match ErrDamaged when the files belong to different nodes, or when one file is
// older than the other.
func (i *Identity) Bind(log *Store) error {
	rec := i.Get()
	var s stamp
	err := log.view(func() error {
		data, err := log.BoltStore.Get(StampKey)
		if err != nil {
			return err
		}
		return json.Unmarshal(data, &s)
	})
	switch {
	case errors.Is(err, raftboltdb.ErrKeyNotFound):
		if rec.Revision > 0 {
			return Damaged(i.dir, LogName, "is a new log")
		}
	case err != nil:
		return Damaged(i.dir, LogName, "is damaged: "+err.Error())
	case s.ID != rec.ID:
		return Damaged(i.dir, LogName, fmt.Sprintf("is the log of node %s, not of %s", s.ID, rec.ID))
	case s.Revision > rec.Revision:
		return Damaged(i.dir, IdentityName, "is an older copy")
	case s.Revision+1 < rec.Revision:
		return Damaged(i.dir, LogName, "is an older copy")
	case s.Revision == rec.Revision && s.Sum != i.sum:
		return Damaged(i.dir, IdentityName, "was changed: its checksum is wrong")
	}
	i.log = log
	i.unstamped = s != stamp{ID: rec.ID, Revision: rec.Revision, Sum: i.sum}
	return nil
}

// WriteStamp writes the record's stamp to raft.db, unless the disk refuses that. Before Bind it does nothing.
func (i *Identity) WriteStamp() error {
	if err := i.stamp(); !durable.Refused(err) {
		return err
	}
	return nil
}

func (i *Identity) stamp() error {
	if !i.unstamped {
		return nil
	}
	rec := i.Get()
	data, err := json.Marshal(stamp{ID: rec.ID, Revision: rec.Revision, Sum: i.sum})
	if err == nil {
		err = i.disk.watch("write "+LogName, 0, func() error {
			return i.log.update(0, func() error { return i.log.BoltStore.Set(StampKey, data) })
		})
	}
	if err == nil {
		i.unstamped = false
		return nil
	}
	if !durable.Refused(err) {
		i.disk.fail("write "+LogName, err)
	}
	return fmt.Errorf("identity: %w", err)
}

func (i *Identity) Close() error {
	if lock := i.lock.Load(); lock != nil {
		return unlock(lock)
	}
	return nil
}

// unlock releases and closes lock. Closing alone leaves it to any child that has not executed its program yet.
func unlock(lock *os.File) error {
	_ = unix.Flock(int(lock.Fd()), unix.LOCK_UN) // Close reports a closed file
	return lock.Close()
}

// Encode returns v as indented JSON, for a file.
func Encode(v any) ([]byte, error) {
	data, err := json.MarshalIndent(v, "", "  ")
	return append(data, '\n'), err
}

// RandomID returns 16 random hex digits.
func RandomID() string {
	var b [8]byte
	rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}
