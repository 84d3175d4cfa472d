package keepalived

import (
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/keepalived/internal/syntax"
)

// Files gives access to the files that a configuration includes. Names have the form that the
// configuration uses, relative to the directory of the including file.
type Files interface {
	Glob(pattern string) ([]string, error) // in alphabetical order; patterns as in path.Match
	Read(name string) ([]byte, error)
}

// Disk reads included files from the file system. With it, the import also reads the scripts that a configuration names, for its notes.
type Disk struct{}

// Glob returns the names that match pattern.
func (Disk) Glob(pattern string) ([]string, error) { return filepath.Glob(pattern) }

// Read returns the content of a file. As keepalived does, it refuses directories, devices and
// executable files.
func (Disk) Read(name string) ([]byte, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Mode().Perm()&0o111 != 0 {
		return nil, syntax.ErrSkipped
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, syntax.MaxBytes+1))
}

// script returns the text of a script, or "" if the file is anything else, or cannot be read.
func (Disk) script(name string) string {
	const maxBytes = 64 << 10
	// Files in /proc have no size, and reading one may block.
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() || info.Size() == 0 || info.Size() > maxBytes {
		return ""
	}
	data, err := os.ReadFile(name)
	if err != nil || slices.Contains(data, 0) {
		return ""
	}
	return string(data)
}
