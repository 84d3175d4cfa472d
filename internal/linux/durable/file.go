// Package durable replaces files so that a crash cannot lose their content.
package durable

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
)

// Replace replaces the content of the file at path. After a crash the file has either the old or
// the new content, and after Replace returns nil it has the new one. Replace writes to path.new
// first. On a full disk it uses the directory's reserve, if that has one. Only one goroutine at a time may
// replace a file. Errors are those of package os.
func Replace(path string, data []byte) error {
	file, err := os.OpenFile(path+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err == nil {
		err = finish(file, path, data, false)
	}
	if noRoom(err) {
		return replaceFromReserve(path, data, err)
	}
	return err
}

// Refused reports whether err says that a file system is full, over its quota, or read-only. Such a write has damaged
// nothing, and may succeed later.
func Refused(err error) bool { return noRoom(err) || errors.Is(err, syscall.EROFS) }

func noRoom(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// ReplaceShared is Replace for a directory that others write to. Its temporary file is always a new one, so the
// result has mode 0600, but a crash may leave that file behind. It reads the file back before it replaces path.
func ReplaceShared(path string, data []byte) error {
	file, err := os.CreateTemp(filepath.Dir(path), ".ipvs-ha-*.new")
	if err != nil {
		return err
	}
	return finish(file, path, data, true)
}

// finish writes and closes file, and renames it to path.
func finish(file *os.File, path string, data []byte, verify bool) error {
	_, err := file.Write(data)
	if err == nil {
		err = file.Sync()
	}
	if err == nil && verify {
		var read []byte
		if read, err = os.ReadFile(file.Name()); err == nil && !bytes.Equal(read, data) {
			err = errors.New("the file does not hold what was written to it")
		}
	}
	if err := errors.Join(err, file.Close()); err != nil {
		_ = os.Remove(file.Name()) // it would keep a full disk full
		return err
	}
	if err := os.Rename(file.Name(), path); err != nil {
		_ = os.Remove(file.Name())
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir makes the names in a directory survive a crash.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
