// Package sysctlnote changes sysctls that must get their former values back, even after a crash. Each has a file in the
// data directory for as long as it is changed. A value that the operator has set stays.
package sysctlnote

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
)

// Sysctls reads and writes the kernel's settings.
type Sysctls interface {
	Sysctl(name string) (string, error)
	SetSysctl(name, value string) error
}

// Notes are Sysctls that remember what they replace. The last parts of the names must differ, and values are single words.
type Notes struct {
	Sysctls
	Dir string
}

const format = "ipvs-ha has changed %s from %s to %s\n"

func (n Notes) file(name string) string {
	return filepath.Join(n.Dir, strings.ReplaceAll(path.Base(name), "_", "-"))
}

// Original returns the value that the sysctl has, and the one that it would have without this program.
func (n Notes) Original(name string) (now, original string, err error) {
	if now, err = n.Sysctl(name); err != nil {
		return "", "", err
	}
	note, err := os.ReadFile(n.file(name))
	if errors.Is(err, fs.ErrNotExist) {
		return now, now, nil
	}
	var set string
	if _, unknown := fmt.Sscanf(string(note), format, new(string), &original, &set); unknown != nil {
		original, set = "0", "1" // an older release has switched it on
	}
	if now != set { // a reboot or the operator has changed it since
		original = now
	}
	return now, original, err
}

// SetSysctl writes the note before it changes the sysctl. Clients need the sysctl more than the note, so a disk that is full
// or read-only is no error. The value then stays until the next boot.
func (n Notes) SetSysctl(name, value string) error {
	now, original, err := n.Original(name)
	if err != nil {
		return err
	}
	if err := n.write(name, original, value); err != nil && !durable.Refused(err) {
		return fmt.Errorf("note it in the data directory: %w", err)
	}
	if err := n.Sysctls.SetSysctl(name, value); err != nil { // the operator may now set it
		return errors.Join(err, n.write(name, original, now))
	}
	return nil
}

func (n Notes) write(name, original, value string) error {
	if original != value {
		return durable.Replace(n.file(name), fmt.Appendf(nil, format, name, original, value))
	}
	if err := os.Remove(n.file(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Restore gives the sysctl its original value, and reports whether that changed it. Without a note it does not touch the kernel.
func (n Notes) Restore(name string) (changed bool, err error) {
	if _, err := os.Stat(n.file(name)); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	now, original, err := n.Original(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // without its module, nothing is set
		return false, err
	}
	if now != original {
		if err := n.Sysctls.SetSysctl(name, original); err != nil {
			return false, fmt.Errorf("cannot set %q: %w", original, err)
		}
	}
	if err := os.Remove(n.file(name)); !durable.Refused(err) {
		return now != original, err
	}
	return now != original, nil // the note does not apply to the original value
}
