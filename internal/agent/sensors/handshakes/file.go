package handshakes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	fileName    = "ports.json"
	fileVersion = 1
	// maxFile is twice the size of the longest one.
	maxFile = 4 << 20

	// A write is followed by savePause, and by portPause for each port in it.
	savePause, portPause = time.Second, 10 * time.Millisecond
)

// file is the content of the file. The ages in it count from Saved.
type file struct {
	Version int        `json:"version"`
	Saved   time.Time  `json:"saved"`
	Ports   []PortCopy `json:"ports"`
}

// readFile adds the ports of the last run.
func (l *ledger) readFile(path string, now time.Time) error {
	opened, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer opened.Close()

	var f file
	if err := json.NewDecoder(io.LimitReader(opened, maxFile)).Decode(&f); err != nil {
		return fmt.Errorf("%s is damaged: %w", path, err)
	}
	if f.Version != fileVersion {
		return fmt.Errorf("%s has version %d, and this release reads version %d", path, f.Version, fileVersion)
	}

	// The subtraction keeps the monotonic reading of now.
	saved := now.Add(-max(now.Sub(f.Saved), 0))
	for _, one := range f.Ports[:min(len(f.Ports), maxPorts)] {
		l.adopt(one, saved, now)
	}
	for _, p := range l.ports {
		p.confirmed = time.Time{}
	}
	return nil
}

// save writes the file after each change, until ctx ends.
func (w *Watcher) save(ctx context.Context) {
	for failed := false; ; {
		select {
		case <-w.toSave:
		case <-ctx.Done():
			if len(w.toSave) == 0 {
				return
			}
			<-w.toSave
		}

		last := ctx.Err() != nil
		count, err := w.writeFile()
		if err != nil && !failed {
			w.cfg.Logger.Warn("after a restart, the clients of each port must be learnt again", "error", err)
		}
		failed = err != nil
		if last {
			return
		}
		notify.Sleep(ctx, savePause+time.Duration(count)*portPause)
	}
}

func (w *Watcher) writeFile() (ports int, _ error) {
	w.mu.Lock()
	f := file{Version: fileVersion, Saved: time.Now()}
	f.Ports = w.copies(f.Saved, func(netip.AddrPort, *port) bool { return true })
	w.mu.Unlock()

	slices.SortFunc(f.Ports, func(a, b PortCopy) int { return a.Address.Compare(b.Address) })
	text, err := json.Marshal(f)
	if err != nil {
		return 0, err
	}
	return len(f.Ports), durable.Replace(w.path(), text)
}
