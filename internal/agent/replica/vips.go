package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

// ReportVIPs adds events for the VIPs that changes through this node add and remove, and for restores. It follows the
// history, which also has automatic rollbacks, and writes whose answer was lost.
func (r *Replica) ReportVIPs(ctx context.Context, log *events.Log) error {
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
				reportVIPs(log, h, impact.VIPs(history[i-1].Table, h.Table))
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
