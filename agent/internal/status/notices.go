package status

import (
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/reply"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// drainedServers returns one fault per drain reason, ordered by the first server with that reason.
func drainedServers(drains ipvs.Drains) []api.Fault {
	servers, reasons := map[string][]string{}, []string{}
	for _, d := range drains.List() {
		if servers[d.Reason] == nil {
			reasons = append(reasons, d.Reason)
		}
		servers[d.Reason] = append(servers[d.Reason], d.Target().String())
	}
	var list []api.Fault
	for _, reason := range reasons {
		names := servers[reason]
		message := "drained real server"
		if len(names) > 1 {
			message = fmt.Sprintf("%d drained real servers", len(names))
		}
		message += ": " + shorten.SomeOf(names)
		if reason != "" {
			message += " (" + reason + ")"
		}
		list = append(list, reply.Fault(fault.DrainedServers, message))
	}
	return list
}

// unconfirmed returns a fault if the newest change is awaiting confirmation.
func unconfirmed(s fsm.State) []api.Fault {
	newest := s.Unconfirmed()
	if newest == nil {
		return nil
	}
	until := newest.Time.Add(newest.Confirm.Duration()).UTC().Format(time.DateTime)
	return []api.Fault{reply.Fault(fault.Unconfirmed, fmt.Sprintf("revision %d waits for its confirmation; without it, the cluster will undo the change at %s UTC", newest.Number, until))}
}
