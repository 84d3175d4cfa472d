package nodefiles

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

type kind int

const (
	unitKind kind = iota // any file for systemd or modprobe
	programKind
	secretKind
	configKind
)

// File is a file as it should be.
type File struct {
	Path  string
	kind  kind
	text  string
	means func(old string) bool // whether another text is just as good; may be nil

	// The rest is for a configuration.
	before     string // the existing text in the layout of text, so that a difference shows no kept key; empty: none is kept
	private    bool   // text has something that not every user may read
	forService bool   // the users of the units must be able to read it
}

// Change is a file that must be written.
type Change struct {
	File
	// Conflict says how the existing file differs. It is empty if nothing would be lost.
	Conflict string
}

// Compare returns the files that are not as they should be.
func Compare(files []File) (changes []Change, _ error) {
	for _, f := range files {
		if info, err := os.Stat(f.Path); err == nil && !info.Mode().IsRegular() {
			return nil, fmt.Errorf("%s is not a regular file", f.Path)
		}
		if _, err := f.target(); err != nil {
			return nil, err
		}

		data, err := os.ReadFile(f.Path)
		switch old := string(data); {
		case errors.Is(err, fs.ErrNotExist):
			changes = append(changes, Change{File: f})
		case err != nil:
			return nil, asRoot(err)
		case old != f.text && (f.means == nil || !f.means(old)):
			changes = append(changes, Change{f, f.difference(textOf(old))})
		case !f.usable():
			f.text = old
			changes = append(changes, Change{File: f})
		}
	}
	return changes, nil
}

// difference never shows a secret.
func (f File) difference(old string) string {
	switch f.kind {
	case secretKind:
		return f.Path + " contains a different secret\n"
	case programKind:
		return f.Path + " is another build of the program\n"
	}

	old = cmp.Or(f.before, old)
	text := f.Path + " differs (- now, + new):\n"
	only := func(sign, in, notIn string) {
		others := strings.Split(notIn, "\n")
		for line := range strings.SplitSeq(checksumLine().ReplaceAllString(in, ""), "\n") {
			if line == "" || slices.Contains(others, line) {
				continue
			}
			isOurComment := in == f.text && line[0] == '#' && !strings.HasPrefix(line, waitMark)
			if f.kind == configKind && !isOurComment {
				line = configs.MaskLine(line)
			}
			text += sign + line + "\n"
		}
	}
	only("- ", old, f.text)
	only("+ ", f.text, old)
	return text
}

// Write replaces the file, all or nothing.
func (f File) Write() error {
	path, err := f.target()
	if err != nil {
		return err
	}
	if err := makeDir(filepath.Dir(path)); err != nil {
		return asRoot(err)
	}
	temp, err := os.CreateTemp(filepath.Dir(path), ".setup-") // has mode 0600
	if err != nil {
		return asRoot(err)
	}
	defer os.Remove(temp.Name()) // fails after the rename

	_, err = temp.WriteString(f.text)
	if err = errors.Join(err, f.access().give(temp, path), temp.Sync(), temp.Close()); err != nil {
		return asRoot(fmt.Errorf("write %s: %w", f.Path, err))
	}
	return os.Rename(temp.Name(), path)
}

// target returns the path that Write replaces. A symbolic link stays, unless it leads to a program, which may be another's.
func (f File) target() (string, error) {
	if info, err := os.Lstat(f.Path); err != nil || info.Mode()&fs.ModeSymlink == 0 || f.kind == programKind {
		return f.Path, nil
	}
	path, err := filepath.EvalSymlinks(f.Path)
	if err != nil {
		return "", fmt.Errorf("%s is a link that leads to no file: %w; create that file, or delete the link", f.Path, err)
	}
	return path, nil
}

// makeDir creates directories that the agent can enter, whatever the umask is.
func makeDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := makeDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	return os.Chmod(dir, 0o755)
}

// CheckWritable returns an error if this process cannot create file.
func CheckWritable(file string) error {
	dir := filepath.Dir(file)
	err := unix.Access(dir, unix.W_OK)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist) && dir != file:
		return CheckWritable(dir)
	}
	return asRoot(fmt.Errorf("cannot write to %s: %w", dir, err))
}

func asRoot(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w; run this command as root", err)
	}
	return err
}
