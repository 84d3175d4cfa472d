package nodefiles

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// agentUser is the agent's user in the systemd unit, which reads the secret.
const agentUser = "ipvs-ha"

const (
	private    fs.FileMode = 0o600 // belongs to the agent's user
	public     fs.FileMode = 0o644
	executable fs.FileMode = 0o755
)

// File is a file as it should be.
type File struct {
	Path  string
	text  string
	mode  fs.FileMode
	means func(old string) bool    // whether another text is just as good; may be nil
	mask  func(line string) string // nil: no line has a secret
	kept  *original                // nil: nothing of the existing file is kept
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
		data, err := os.ReadFile(f.Path)
		switch old := string(data); {
		case errors.Is(err, fs.ErrNotExist):
			changes = append(changes, Change{File: f})
		case err != nil:
			return nil, asRoot(err)
		case old != f.text && (f.means == nil || !f.means(old)):
			changes = append(changes, Change{f, f.difference(textOf(old))})
		case !f.usable():
			changes = append(changes, Change{File: f})
		}
	}
	return changes, nil
}

// difference never shows a secret.
func (f File) difference(old string) string {
	switch f.mode {
	case private:
		return f.Path + " contains a different secret\n"
	case executable:
		return f.Path + " is another build of the program\n"
	}
	if f.kept != nil {
		old = f.kept.text
	}
	text := f.Path + " differs (- now, + new):\n"
	only := func(sign, in, notIn string) {
		others := strings.Split(notIn, "\n")
		for line := range strings.SplitSeq(in, "\n") {
			if line != "" && !slices.Contains(others, line) {
				ourComment := in == f.text && line[0] == '#' && !strings.HasPrefix(line, waitMark)
				if f.mask != nil && !ourComment {
					line = f.mask(line)
				}
				text += sign + line + "\n"
			}
		}
	}
	only("- ", old, f.text)
	only("+ ", f.text, old)
	return text
}

// usable reports whether the permissions of the existing file suit the agent.
func (f File) usable() bool {
	var info unix.Stat_t
	if unix.Stat(f.Path, &info) != nil {
		return false
	}
	switch f.mode {
	case private:
		uid, gid, owned := agent()
		return info.Mode&0o007 == 0 && (!owned || int(info.Uid) == uid || int(info.Gid) == gid && info.Mode&0o040 != 0)
	case executable:
		target, _ := filepath.EvalSymlinks(f.Path)
		return info.Mode&0o005 == 0o005 && (target == f.Path || !hidden.MatchString(target))
	}
	return true
}

// agent returns the ids of the agent's user, if the host has it and this process can give it files.
func agent() (uid, gid int, ok bool) {
	u, err := user.Lookup(agentUser)
	if err != nil || os.Geteuid() != 0 {
		return 0, 0, false
	}
	uid, uidErr := strconv.Atoi(u.Uid)
	gid, gidErr := strconv.Atoi(u.Gid)
	return uid, gid, uidErr == nil && gidErr == nil
}

// Write replaces the file, all or nothing.
func (f File) Write() error {
	if err := makeDir(filepath.Dir(f.Path)); err != nil {
		return asRoot(err)
	}
	temp, err := os.CreateTemp(filepath.Dir(f.Path), ".setup-") // has mode 0600
	if err != nil {
		return asRoot(err)
	}
	defer os.Remove(temp.Name()) // fails after the rename
	_, err = temp.WriteString(f.text)
	if uid, _, ok := agent(); err == nil && ok && f.mode == private {
		err = temp.Chown(uid, -1)
	}
	if err == nil && f.kept != nil {
		f.mode, err = fs.FileMode(f.kept.info.Mode).Perm(), temp.Chown(int(f.kept.info.Uid), int(f.kept.info.Gid))
	}
	if err = errors.Join(err, temp.Chmod(f.mode), temp.Sync(), temp.Close()); err != nil {
		return fmt.Errorf("write %s: %w", f.Path, err)
	}
	return os.Rename(temp.Name(), f.Path)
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
