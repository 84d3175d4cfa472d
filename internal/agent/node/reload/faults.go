package reload

import (
	"io/fs"
	"os"
	"strings"
	"syscall"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
)

// Faults returns how the file differs from the settings in effect. It does not block.
func (r *Reloader) Faults() []fault.Fault {
	if list := r.faults.Load(); list != nil {
		return *list
	}
	return nil
}

// report publishes the faults for what read has returned.
func (r *Reloader) report(file configs.Config, unread error) {
	var list []fault.Fault
	running := *r.c.Settings.Get()
	next := merge(running, file)
	switch changed := changedKeys(running, next); {
	case r.refusal != nil: // without Since it needs attention at once
		list = append(list, fault.Fault{Code: fault.ConfigInvalid, Message: "the reload has failed, and the former settings stay in effect: " + withheld.Mistake(r.refusal)})
	case unread != nil: // someone may still be editing
		list = append(list, fault.Fault{Code: fault.ConfigInvalid, Message: "the agent would not start again: " + withheld.Mistake(unread), Since: r.edited})
	case len(changed) > 0:
		list = append(list, fault.Fault{Code: fault.ConfigChanged, Message: r.c.File + " has changes that are not reloaded: " + strings.Join(changed, ", ")})
	}
	if restart := changedKeys(next, file); unread == nil && len(restart) > 0 {
		list = append(list, fault.Fault{Code: fault.RestartNeeded, Message: r.c.File + " has changes that need a restart: " + strings.Join(restart, ", ")})
	}
	if f := r.checker.fault(r.c.File, running, file, unread); f != nil {
		list = append(list, *f)
	}
	r.faults.Store(&list)

	if unread == nil {
		r.file.Store(&file)
	} else {
		r.file.Store(nil)
	}
	r.c.Edited()
}

// A stamp changes when a file or a socket is written, replaced or removed, or gets other permissions.
type stamp struct {
	inode   uint64
	size    int64
	changed syscall.Timespec
	missing bool
}

// stampOf returns the zero stamp for a pipe, whose content is gone once it was read.
func stampOf(path string) stamp {
	info, err := os.Stat(path)
	if err != nil {
		return stamp{missing: true}
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || !info.Mode().IsRegular() && info.Mode().Type() != fs.ModeSocket {
		return stamp{}
	}
	return stamp{inode: stat.Ino, size: stat.Size, changed: stat.Ctim}
}
