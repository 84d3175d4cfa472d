package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
)

// raft.db has allocated blocks behind its last page, into which bbolt grows. When they cannot be replaced, changes may use
// only a part of them. An election takes a few pages, or a copy of the newest entries if those are large.
const (
	logReserve = 4 << 20
	// changeFloor is what must be left for a leader to accept changes.
	changeFloor = 2 << 20
	// electionFloor is what a follower keeps, even if the leader and the others go on.
	electionFloor = 1 << 20
	reserveStep   = 256 << 10
)

// replenish extends the reserve for a write of size bytes, as far as the disk allows. The caller must hold writing.
func (s *Store) replenish(size int) {
	file, err := os.OpenFile(s.path(), os.O_RDWR, 0)
	if errors.Is(err, unix.EROFS) { // an idle node has no other sign of it
		s.disk.note(func() { s.disk.probed = err })
	}
	if err != nil {
		return
	}
	defer file.Close()

	meta, err := readBoltMeta(file)
	if err != nil {
		return
	}
	used := meta.bytes()

	// bbolt extends the file by a hole. Some file systems, when full, refuse to allocate even what is allocated.
	var stat unix.Stat_t
	if s.allocated == 0 && unix.Fstat(int(file.Fd()), &stat) == nil && stat.Blocks*512 >= stat.Size {
		s.allocated = stat.Size
	}

	s.allocated = max(s.allocated, used)
	for err == nil && s.allocated < used+int64(size)+logReserve {
		if err = durable.Allocate(file, s.allocated, reserveStep); err == nil {
			s.allocated += reserveStep
		}
	}

	left := s.allocated - used - int64(size)
	if left >= changeFloor || !durable.Refused(err) {
		left, err = logReserve, nil
	}
	s.left.Store(left)
	s.disk.note(func() { s.disk.shortage = err })
}

// Replenish completes the reserves of the directory, as far as the disk allows. Only one goroutine at a time may call it.
func (s *Store) Replenish() {
	// It mostly writes nothing, so its duration must not count as that of a write.
	w := s.disk.begin("allocate the reserve", 0)
	defer s.disk.note(func() { delete(s.disk.writes, w) })

	_ = durable.Stock(s.disk.Dir, IdentityName) // the files that need a spare report their own errors

	s.writing.Lock()
	defer s.writing.Unlock()
	s.replenish(0)
}

// MayStore returns an error if a message must be kept from raft, because the disk refuses writes, or because the message
// has so many bytes of commands that no election could follow. It does not wait.
func (s *Store) MayStore(commands int) error {
	t := s.disk.Trouble()
	tooLarge := t != nil && commands > 0 && s.left.Load()-int64(commands) < electionFloor
	if tooLarge {
		s.disk.note(func() { s.disk.declined = true })
	}

	if tooLarge || Refuses(t) {
		return errors.New("the data directory takes no more: " + t.Cause)
	}
	return nil
}

// Free returns the bytes that this process can still allocate in dir, or -1 if the file system does not tell.
func Free(dir string) int64 {
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) != nil || stat.Blocks == 0 {
		return -1
	}

	blocks := stat.Bavail
	if os.Geteuid() == 0 {
		blocks = stat.Bfree
	}
	return int64(blocks) * int64(stat.Bsize)
}

// CheckRoom returns an error if a member that started in dir could not store its votes. It writes nothing.
func CheckRoom(dir string) error {
	// After an error, ext4 may refuse this although its mount still counts as writable.
	file, err := os.OpenFile(filepath.Join(dir, LogName), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()

	if free := Free(dir); free >= 0 && free+unused(file) < reserveStep {
		return fmt.Errorf("%w, and the reserve in %s is used up", unix.ENOSPC, LogName)
	}
	return nil
}

// CheckWrite returns the error of a test write to dir.
func CheckWrite(dir string) error { return probe(filepath.Join(dir, ProbeName), true) }

// unused returns about how many bytes of a bbolt file are allocated behind its last page.
func unused(file *os.File) int64 {
	var stat unix.Stat_t
	meta, err := readBoltMeta(file)
	if err != nil || unix.Fstat(int(file.Fd()), &stat) != nil {
		return 0
	}
	return max(min(stat.Size, stat.Blocks*512)-meta.bytes(), 0)
}

// Prepare returns nil if the data directory is this node's. A node that is no member yet also needs room for its reserves.
func (i *Identity) Prepare() error {
	if err := i.create(); err != nil {
		return err
	}

	isMember := i.Get().Member
	if free := Free(i.dir); !isMember && !HasLog(i.dir) && free >= 0 && free < logReserve {
		return fmt.Errorf("%w: %d KiB are free, %d KiB are needed", unix.ENOSPC, free>>10, logReserve>>10)
	}

	err := errors.Join(deleteUnfinished(i.dir, ""), durable.Stock(i.dir, IdentityName))
	if isMember && durable.Refused(err) {
		return nil
	}
	return err
}
