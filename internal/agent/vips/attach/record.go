package attach

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// recordFile, in the data directory, lists the VIPs whose last attempt has failed. A restart repairs no credentials.
	recordFile = "attach-failed.json"
	saveRetry  = time.Minute
)

// A record keeps rules.failed on disk. It writes on a goroutine of its own, so that a slow disk delays no command.
type record struct {
	path   string
	log    *slog.Logger
	wanted *notify.Value[[]netip.Addr] // sorted
	saved  []netip.Addr
}

// openRecord reads what an earlier run of the agent has left.
func openRecord(path string, log *slog.Logger) *record {
	var list []netip.Addr
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &list)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read which VIPs this director has failed to attach; a failback may try them again", "file", path, "error", err)
		list = nil
	}
	return &record{path: path, log: log, wanted: notify.NewValue(list), saved: list}
}

// set has list written, if it differs.
func (r *record) set(list []netip.Addr) {
	if !slices.Equal(list, *r.wanted.Get()) {
		r.wanted.Set(list)
	}
}

// run writes each change until ctx ends.
func (r *record) run(ctx context.Context) {
	for {
		changed := r.wanted.Changed()
		var retry <-chan time.Time
		if err := r.save(); err != nil {
			r.log.Warn("cannot record which VIPs this director has failed to attach; a restart would lose that", "file", r.path, "error", err)
			retry = time.After(saveRetry)
		}
		if ctx.Err() != nil {
			return
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-retry:
		}
	}
}

func (r *record) save() error {
	list := *r.wanted.Get()
	if slices.Equal(list, r.saved) {
		return nil
	}
	data, err := json.Marshal(list)
	if err == nil {
		err = durable.Replace(r.path, data)
	}
	if err == nil {
		r.saved = list
	}
	return err
}
