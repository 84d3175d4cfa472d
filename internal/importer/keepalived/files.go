package keepalived

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived/internal/syntax"
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
)

// Files gives access to the files that a configuration includes. Names have the form that the
// configuration uses, relative to the directory of the including file.
type Files interface {
	Glob(pattern string) ([]string, error) // in alphabetical order; patterns as in path.Match
	Read(name string) ([]byte, error)
}

// Disk reads included files from the file system. With it, the import also reads the scripts that a configuration names, for its notes.
type Disk struct {
	OnRead func(name string) // learns of each file whose text the import gets; may be nil
}

func (d Disk) noteRead(name string) {
	if d.OnRead != nil {
		d.OnRead(name)
	}
}

// Glob returns the names that match pattern.
func (Disk) Glob(pattern string) ([]string, error) { return filepath.Glob(pattern) }

// Read returns the content of a file. As keepalived does, it refuses directories, devices and
// executable files.
func (d Disk) Read(name string) ([]byte, error) {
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
	d.noteRead(name)
	return io.ReadAll(io.LimitReader(f, syntax.MaxBytes+1))
}

// script returns the text of a script, or "" for a compiled program. ok is false if it cannot be read, or only its start.
func (d Disk) script(name string) (text string, ok bool) {
	const maxBytes = 64 << 10
	info, err := os.Stat(name)
	if err != nil || !info.Mode().IsRegular() {
		return "", false
	}
	if info.Size() == 0 { // files in /proc have no size, and reading one may block
		return "", true
	}
	f, err := os.Open(name)
	if err != nil {
		return "", false
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxBytes))
	if err != nil {
		return "", false
	}

	// A script may have an archive at its end.
	data, err = textfile.Decode(data)
	binary := errors.Is(err, textfile.ErrBinary)
	if hasArchive := binary && bytes.HasPrefix(data, []byte("#!")); err != nil && !hasArchive {
		return "", binary
	}
	d.noteRead(name)
	return string(data), info.Size() <= maxBytes
}
