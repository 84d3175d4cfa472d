package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// What must be free before a node starts, besides the room for a snapshot. With less it would join,
// and fail again after a few writes.
const (
	spareBytes = 1 << 20
	spareFiles = 16
)

// unwritable reports whether err comes from a full or read-only file system.
func unwritable(err error) bool {
	return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) || errors.Is(err, unix.EROFS)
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

// CheckRoom returns an error unless the data directory can grow. It allocates the room and frees it
// again, because statfs knows nothing of most quotas.
func CheckRoom(dir string) (err error) {
	trial := filepath.Join(dir, "probe.room")
	if err := os.RemoveAll(trial); err != nil {
		return err
	}
	size := spareBytes + largestSnapshot(dir)
	// A failing allocation would take the last blocks from other programs for a moment.
	if free := Free(dir); free >= 0 && free < size {
		return fmt.Errorf("%w: %d KiB are free, %d KiB are needed", unix.ENOSPC, free>>10, size>>10)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(trial)) }()
	err = os.Mkdir(trial, 0o700)
	for i := 1; i < spareFiles && err == nil; i++ {
		err = allocate(filepath.Join(trial, strconv.Itoa(i)), size/spareFiles)
	}
	if unwritable(err) {
		return fmt.Errorf("%w; %d KiB and %d inodes must be free", err, size>>10, spareFiles)
	}
	return err
}

// allocate creates a file that takes size bytes.
func allocate(path string, size int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if unix.Fallocate(int(f.Fd()), 0, 0, size) != nil { // not all file systems support it
		_, err = f.Write(make([]byte, size))
	}
	return errors.Join(err, f.Close())
}

// Prepare returns nil if the data directory is this node's, and has room.
func (i *Identity) Prepare() error {
	if err := i.create(); err != nil {
		return err
	}
	if err := deleteUnfinished(i.dir, ""); err != nil {
		return err
	}
	return CheckRoom(i.dir)
}
