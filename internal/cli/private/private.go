// Package private tells which files other users cannot read, and keeps what a command prints from them just as private.
package private

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// Is reports whether some users of this host cannot read a file, by its own mode or by that of a directory. What cannot
// be examined, such as a pipe, counts as private.
func Is(path string) bool {
	path, err := filepath.Abs(path)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return true
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Mode()&0o004 == 0 {
		return true
	}

	for path != filepath.Dir(path) {
		path = filepath.Dir(path)
		if info, err := os.Stat(path); err != nil || info.Mode()&0o001 == 0 {
			return true
		}
	}
	return false
}

// Output leaves each of the streams to its owner alone, if it is a file that every user can read. A shell creates such a
// file for "> FILE". Call Output before anything private is printed.
func Output(streams ...io.Writer) error {
	for _, stream := range streams {
		file, isFile := stream.(*os.File)
		if !isFile {
			continue
		}
		info, err := file.Stat()
		if err != nil || !info.Mode().IsRegular() || info.Mode()&0o004 == 0 {
			continue
		}

		if err := file.Chmod(info.Mode().Perm() &^ 0o077); err != nil {
			return fmt.Errorf("the output is private, but goes to a file that every user can read: %w; redirect it to a file of your own", err)
		}
	}
	return nil
}
