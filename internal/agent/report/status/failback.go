package status

import (
	"cmp"
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// pendingFailback returns the note about f, if there is one. A drained director takes nothing back.
func pendingFailback(f cluster.Failback, replicated fsm.State, now time.Time) []api.Fault {
	if f.ID == "" || replicated.Director(f.Name).Drained {
		return nil
	}
	if f.Obstacle != "" {
		note := reply.Fault(fault.Failback, fmt.Sprintf("failback: %s is preferred, but does not take the VIPs back: %s", f.Name, f.Obstacle))
		note.Remedy = cmp.Or(f.Remedy, "repair that")
		return []api.Fault{note}
	}
	when := fmt.Sprintf("once it has been ready to take over for %v", f.After)
	if !f.Due.IsZero() {
		when = fmt.Sprint("in ", max(f.Due.Sub(now).Round(time.Second), time.Second))
	}
	message := fmt.Sprintf("failback: %s is preferred, and takes the VIPs back %s", f.Name, when)
	if f.Failures > 0 {
		message += fmt.Sprintf("; attempt %d failed or did not last", f.Failures)
	}
	note := reply.Fault(fault.Failback, message)
	note.Remedy = fmt.Sprintf("to prevent it: ipvs-ha drain %s, or lower its preference", f.Name)
	return []api.Fault{note}
}
