package cluster

import (
	"regexp"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// plannedReason matches what an owner tells its heir after a transfer, a drain, a stop, a failback or a change of the
// voters. Any other reason names a fault. The members of the previous release send the same words, so keep them.
var plannedReason = regexp.MustCompile(`^failback: | asked for it| drained it|drained by the operator|` +
	`agent (on \S+ was|is) shutting down|^its agent (stops|has stopped)$|` +
	` was being removed from the cluster| was losing its vote| is to own the group `)

// IsPlanned reports whether a tenure began with a planned move, and not because the former owner was lost or had a fault.
// A handover whose reason was lost on the way counts as planned.
func IsPlanned(t Tenure) bool {
	return plannedReason.MatchString(t.Reason) || t.Rise == lease.Handover && t.Reason == ""
}
