package replica

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

// maxChangeText is the length in bytes after which an event only counts the further lines of a change.
const maxChangeText = 500

// ReportChanges adds events for the changes through this node, for the VIPs that they add and remove, and for restores.
// It follows the history, which also has automatic rollbacks, and writes whose answer was lost.
func (r *Replica) ReportChanges(ctx context.Context, log *events.Log) error {
	since := r.started // earlier revisions were reported by an earlier run
	if !r.followLeader(ctx) {
		return nil
	}
	for seen := uint64(0); ; since = (time.Time{}) {
		changed := r.changed.Next()
		state := r.machine.State()
		history := state.History()
		for i, h := range history {
			// What precedes a restore may have come with the backup, and happened long ago.
			if i > 0 && h.Number > seen && h.Node == r.name && !h.Time.Before(since) && !slices.ContainsFunc(history[i+1:], isRestore) {
				if h.Restore {
					log.Add(api.Event{Kind: events.Restored, By: h.By, Reason: h.Message, Cause: "a backup was restored" + origin(h)})
				}
				vips := impact.VIPs(history[i-1].Table, h.Table)
				reportChange(log, h, impact.Lines(history[i-1].Table, h.Table, vips))
				reportVIPs(log, h, vips)
			}
		}
		seen = state.Revision()
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

func reportChange(log *events.Log, h *fsm.Revision, change *api.ChangeLines) {
	shown, length := 0, 0
	for _, line := range change.Lines {
		if length += len(line); length > maxChangeText {
			break
		}
		shown++
	}

	text := cmp.Or(strings.Join(change.Lines[:shown], "; "), "the table was changed")
	if more := len(change.Lines) - shown + change.More; more > 0 {
		text += fmt.Sprintf("; and %d more changes", more)
	}
	log.Add(api.Event{Kind: events.TableChanged, By: h.By, Reason: h.Message, Cause: text + "," + origin(h)})
}

func reportVIPs(log *events.Log, h *fsm.Revision, c *api.VIPChange) {
	if c == nil {
		return
	}
	if len(c.Removed) > 0 {
		log.Add(api.Event{Kind: events.VIPsRemoved, Cause: impact.Describe(&api.VIPChange{Removed: c.Removed}) + origin(h)})
	}
	if len(c.Added) > 0 {
		log.Add(api.Event{Kind: events.VIPsAdded, Cause: impact.Describe(&api.VIPChange{Added: c.Added}) + origin(h)})
	}
}

func isRestore(h *fsm.Revision) bool { return h.Restore }

func origin(h *fsm.Revision) string {
	text := fmt.Sprintf(" in revision %d", h.Number)
	if h.By != "" {
		text += " by " + h.By
	}
	if h.Message != "" {
		text += ": " + h.Message
	}
	return text
}
