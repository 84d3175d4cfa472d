package outbox

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
)

// A cursor is the last event that a receiver has got. A file in the data directory keeps its id for the next run.
type cursor struct {
	position int // in the events.Log
	path     string
	log      *slog.Logger
}

// openCursors returns a cursor for each receiver. A new receiver continues for those that the configuration no longer
// has, so that correcting a URL loses nothing. Otherwise it starts at the position begin.
func openCursors(dir, filePrefix string, receivers []Receiver, e *events.Log, begin int, log *slog.Logger) (cursors []cursor) {
	list, positions, _ := e.After(0)
	stored := map[string]int{} // positions by path
	for path, number := range readNumbers(dir, filePrefix, log) {
		stored[path] = begin
		if i := slices.IndexFunc(list, func(e api.Event) bool { return api.EventNumber(e.ID) > number }); i >= 0 {
			stored[path] = min(positions[i]-1, begin)
		}
	}
	for _, r := range receivers {
		sum := sha256.Sum256([]byte(r.Identity))
		cursors = append(cursors, cursor{path: filepath.Join(dir, fmt.Sprintf("%s%x", filePrefix, sum[:4])), log: log})
	}
	start := begin
	var unused []string
	for path, position := range stored {
		if !slices.ContainsFunc(cursors, func(c cursor) bool { return c.path == path }) {
			start, unused = min(start, position), append(unused, path)
		}
	}
	id := "0" // before all events
	if sent, _ := slices.BinarySearch(positions, start+1); sent > 0 {
		id = list[sent-1].ID
	}
	for i, c := range cursors {
		position, known := stored[c.path]
		if !known {
			position = start
			c.save(id) // the receiver may be down for this whole run
		}
		cursors[i].position = position
	}
	for _, path := range unused {
		if err := os.Remove(path); err != nil {
			log.Warn("cannot remove the record of a former receiver", "error", err)
		}
	}
	return cursors
}

// readNumbers returns the number of the event in each cursor's file, by path.
func readNumbers(dir, filePrefix string, log *slog.Logger) map[string]int64 {
	numbers := map[string]int64{}
	entries, failed := os.ReadDir(dir)
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), filePrefix) || filepath.Ext(entry.Name()) != "" {
			continue
		}
		path := filepath.Join(dir, entry.Name())
		data, err := os.ReadFile(path)
		if failed = errors.Join(failed, err); err == nil {
			numbers[path] = api.EventNumber(strings.TrimSpace(string(data)))
		}
	}
	if failed != nil {
		log.Warn("cannot read which events were sent", "error", failed)
	}
	return numbers
}

// save does not sync: after a host crash, some events are sent again.
func (c cursor) save(id string) {
	err := os.WriteFile(c.path+".new", []byte(id+"\n"), 0o600)
	if err == nil {
		err = os.Rename(c.path+".new", c.path)
	}
	if durable.Refused(err) { // only that can use the directory's reserve
		_ = os.Remove(c.path + ".new")
		err = durable.Replace(c.path, []byte(id+"\n"))
	}
	if err != nil {
		c.log.Warn("cannot record that an event was sent; the next run of the agent may repeat it", "file", c.path, "error", err)
	}
}
