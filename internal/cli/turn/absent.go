package turn

import (
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// An absentError is an obstacle that is not worth waiting for.
type absentError struct{ error }

// checkAbsent returns an absentError if another node has been gone for MaxAbsence, or was given up during the wait.
func (t *Turn) checkAbsent(status api.Status) error {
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
			since = time.Now().Add(-time.Duration(n.AbsentSeconds) * time.Second)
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
