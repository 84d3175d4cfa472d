package reconcile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/ipvs-ha/ipvs-ha/internal/durable"
)

const (
	sloppyTCP = "sloppy_tcp"
	// sloppyName is a file in the data directory that exists while sloppy_tcp is 1 because the loop has set it. It is no
	// line of the ownership record, which older releases would then take for damaged.
	sloppyName = "sloppy-tcp"
)

// A sloppyNote remembers across restarts that the loop has switched sloppy_tcp on. Unlike the other sysctls, that one
// must go off again: with another scheduler than mh, it sends an unknown connection to the wrong server. An operator's
// own setting stays.
type sloppyNote struct {
	Sysctls
	path string
}

// SetSysctl writes the note before it sets sloppy_tcp.
func (n sloppyNote) SetSysctl(name, value string) error {
	if name != sloppyTCP {
		return n.Sysctls.SetSysctl(name, value)
	}
	if err := durable.Replace(n.path, []byte("ipvs-ha has set net.ipv4.vs.sloppy_tcp\n")); err != nil {
		return fmt.Errorf("note it in the data directory: %w", err)
	}
	err := n.Sysctls.SetSysctl(name, value)
	if err != nil { // the operator may now set it
		err = errors.Join(err, os.Remove(n.path))
	}
	return err
}

// revert switches sloppy_tcp off if the loop has switched it on. It reports whether it changed the value.
func (n sloppyNote) revert() (set bool, err error) {
	if _, err := os.Stat(n.path); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	set, err = sysctl{sloppyTCP, "0"}.reconcile(n.Sysctls)
	if err == nil || errors.Is(err, fs.ErrNotExist) { // without the module, nothing is set
		err = os.Remove(n.path)
	}
	return set, err
}
