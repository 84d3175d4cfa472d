package turn

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// startPause is the time between two looks at a program that is starting on another director.
	startPause = 200 * time.Millisecond
	// provenAfter is how long that program must run. Many pass their check before they have read their configuration.
	provenAfter = 4 * time.Second
)

// othersCanStart returns an error that names a director that could not start the program of a group which this node owns.
// A standby does not wait, so that two broken ones can be restarted. Nor does an owner whose own program is down.
func (t *Turn) othersCanStart(status api.Status) error {
	own := slices.IndexFunc(status.Nodes, func(n api.NodeStatus) bool { return n.Name == t.Node })
	if own < 0 {
		return nil
	}
	down := func(t api.Tracked) bool { return t.OwnerOnly && t.State == api.TrackedFailing }
	for _, group := range append(status.Nodes[own].OwnedGroups(), api.DefaultGroup) {
		share := status.Nodes[own].For(group)
		if share.State != api.StateActive || slices.ContainsFunc(share.Track, down) {
			continue
		}
		for i, n := range status.Nodes {
			if f := n.Unready(group); f != nil && i != own {
				return fmt.Errorf("%s is not ready: %s", n.Name, f)
			}
		}
	}
	return nil
}

// othersHaveStarted returns an error that names another director whose program is still starting. If that start fails,
// this node may be the only one that can run the program.
func (t *Turn) othersHaveStarted(status api.Status) error {
	for _, n := range status.Nodes {
		for _, f := range n.Faults {
			starting := f.Code == string(fault.Starting) || f.Code == string(fault.HookWaits)
			if starting && n.Name != t.Node {
				return fmt.Errorf("on %s, %s", n.Name, f.Cause())
			}
		}
	}
	return nil
}

// statusAfterStarts returns the status once the programs that ran on this node, whose report was own, have come up
// elsewhere or failed.
func (t *Turn) statusAfterStarts(ctx context.Context, own api.NodeStatus) (api.Status, error) {
	moved := slices.ContainsFunc(own.Track, func(t api.Tracked) bool { return t.OwnerOnly && t.State == api.TrackedPassing })
	for started := time.Now(); ; {
		status, err := t.Client.Status(ctx)
		starting := t.othersHaveStarted(status) != nil
		if starting {
			started = time.Now()
		}
		proven := !starting && (!moved || time.Since(started) >= provenAfter)
		if err != nil || proven || !notify.Sleep(ctx, startPause) {
			return status, err
		}
	}
}
