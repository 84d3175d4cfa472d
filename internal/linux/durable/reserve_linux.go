package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// A reserve is a subdirectory with spare files, whose inodes and blocks are allocated. On a full disk, Replace overwrites
// a spare and exchanges it with the file, whose old version is then the next spare. Nothing is freed in between, so no other
// writer can take the room. A spare in use has the name of its file, and the unused ones have numbers.
const (
	// ReserveName is the name of that subdirectory.
	ReserveName = "reserve"

	spares    = 24
	spareSize = 16 << 10
)

// Stock gives dir a reserve, or completes it. The file with the name first gets a spare that no other file can take.
// Only one goroutine at a time may stock a directory.
func Stock(dir, first string) error {
	reserve := filepath.Join(dir, ReserveName)
	if err := os.MkdirAll(reserve, 0o700); err != nil {
		return err
	}

	names := []string{first}
	for i := range spares {
		names = append(names, strconv.Itoa(i))
	}
	for _, name := range names {
		spare := filepath.Join(reserve, name)
		if _, err := os.Stat(spare); err == nil {
			continue
		}
		if err := makeSpare(spare); err != nil {
			return err
		}
	}
	return nil
}

// makeSpare names the file last, so that Replace never uses one that is still being allocated.
func makeSpare(path string) error {
	file, err := os.OpenFile(filepath.Join(filepath.Dir(path), ".new"), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(Allocate(file, 0, spareSize), file.Close()); err != nil {
		return err
	}

	// Replace may have taken that name meanwhile. A file system without the flag has no exchange either, and gets no spares.
	err = unix.Renameat2(unix.AT_FDCWD, file.Name(), unix.AT_FDCWD, path, unix.RENAME_NOREPLACE)
	if errors.Is(err, unix.EEXIST) || errors.Is(err, unix.EINVAL) {
		return nil
	}
	return err
}

// Allocate gives blocks to a range of file, and extends the file if necessary. The content of the range is then undefined.
func Allocate(file *os.File, offset, size int64) error {
	err := unix.Fallocate(int(file.Fd()), 0, offset, size)
	if err == nil || Refused(err) {
		return err
	}

	_, err = file.WriteAt(make([]byte, size), offset) // not all file systems support the call
	return err
}

// replaceFromReserve is Replace after it has failed with the error full. It returns that error if no spare helps.
func replaceFromReserve(path string, data []byte, full error) error {
	dir := filepath.Dir(path)
	spare := filepath.Join(dir, ReserveName, filepath.Base(path))

	// Until the last exchange is on the disk, a power cut could make the spare the file again.
	if SyncDir(dir) != nil {
		return full
	}

	err := overwrite(spare, data)
	for i := 0; i < spares && len(data) <= spareSize && (errors.Is(err, fs.ErrNotExist) || noRoom(err)); i++ {
		if os.Rename(filepath.Join(dir, ReserveName, strconv.Itoa(i)), spare) == nil {
			err = overwrite(spare, data)
			break
		}
	}
	if err != nil {
		return full
	}

	err = unix.Renameat2(unix.AT_FDCWD, spare, unix.AT_FDCWD, path, unix.RENAME_EXCHANGE)
	if errors.Is(err, unix.ENOENT) {
		err = os.Rename(spare, path)
	}
	if err != nil {
		return full
	}
	return SyncDir(dir)
}

// overwrite makes data the durable content of an existing file, in the blocks that the file has.
func overwrite(path string, data []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}

	if _, err = file.Write(data); err == nil {
		err = file.Truncate(int64(len(data)))
	}
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}
