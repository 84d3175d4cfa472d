package hooks

import (
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

const recordFile = "hooks"

// handled is the last call that has finished. It is zero if another may have started since.
type handled struct {
	Event  string `json:"event"` // id
	State  string `json:"state"` // the hook
	Faulty bool   `json:"faulty,omitempty"`
	Boot   string `json:"boot"` // a command's effects on the host may not survive a reboot
}

func (h handled) undone() bool { return h.State == onStandby || h.State == onFault }

// A record lets a standby restart without running its commands again. Its file exists only while nothing is left to
// undo, so neither a full disk nor a damaged file can lose a command.
type record struct {
	handled
	path   string
	boot   string // differs after each boot
	stored bool   // the file may exist
	log    *slog.Logger
}

// openRecord reads what a previous run of the agent left in the data directory for a group.
func openRecord(dir, group string, log *slog.Logger) record {
	r := record{path: filepath.Join(dir, recordFile), stored: true, log: log}
	if group != slot.DefaultName {
		r.path += "-" + group
	}
	if id, err := os.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil {
		r.boot = strings.TrimSpace(string(id))
	}
	var h handled
	data, err := os.ReadFile(r.path)
	if err == nil { // a file on a read-only disk could not be removed when it became wrong
		err = os.Chtimes(r.path, time.Now(), time.Time{})
	}
	if err == nil {
		err = json.Unmarshal(data, &h)
	}
	if err == nil && h.Boot == r.boot {
		r.handled = h
	} else if err != nil && !errors.Is(err, os.ErrNotExist) {
		log.Warn("cannot read which commands have run; the last one may run again", "file", r.path, "error", err)
	}
	return r
}

// set does not sync: the file is meaningless after a host crash. An active director has no file, so its standby
// command does not wait for a hung disk.
func (r *record) set(h handled) {
	h.Boot = r.boot
	r.handled = h
	var err error
	if h.undone() {
		data, _ := json.Marshal(h) // strings always have a JSON form
		err, r.stored = os.WriteFile(r.path, data, 0o600), true
	} else if r.stored {
		if err = os.Remove(r.path); err == nil || errors.Is(err, os.ErrNotExist) {
			err, r.stored = nil, false
		}
	}
	if err != nil {
		r.log.Warn("cannot record which commands have run", "file", r.path, "error", err)
	}
}
