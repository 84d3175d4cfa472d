package turn

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// An absentError is an obstacle that is not worth waiting for.
type absentError struct{ error }

// checkAbsent returns an absentError if another node has been gone for MaxAbsence, or was given up during the wait.
func (t *Turn) checkAbsent(ctx context.Context, status api.Status) error {
	if t.MaxAbsence == 0 {
		return nil
	}
	missed := t.missed
	t.missed = map[string]time.Time{}
	for _, n := range status.Nodes {
		since, known := missed[n.Name]
		delete(missed, n.Name)
		if n.Name == t.Node || n.State != api.StateUnreachable {
			continue
		}
		if !known {
			since = time.Now().Add(-t.absence(ctx, status, n))
		}
		t.missed[n.Name] = since
		if gone := time.Since(since); gone >= t.MaxAbsence {
			return absentError{fmt.Errorf("%s has been gone for %s", n.Name, api.Age(int64(gone/time.Second)))}
		}
	}
	for name := range missed { // the turn would come at once, and perhaps for the only director
		return absentError{fmt.Errorf("%s has left the cluster during the wait", name)}
	}
	return nil
}

// absence returns how long n has been gone, at least. The agent of an older release does not say, but half of a pair
// has an event from when it began to serve alone.
func (t *Turn) absence(ctx context.Context, status api.Status, n api.NodeStatus) time.Duration {
	if s := status.Serving; n.AbsentSeconds == 0 && s != nil && s.Alone && s.Node == t.Node {
		list, _ := t.Client.Events(ctx, api.EventQuery{Node: t.Node}) // without them, the absence counts from now
		for _, e := range slices.Backward(list.Events) {
			switch e.Kind {
			case "alone":
				return min(time.Since(e.Time), time.Duration(s.Seconds)*time.Second)
			case "alone-ended", "started":
				return 0
			}
		}
	}
	return time.Duration(n.AbsentSeconds) * time.Second
}
