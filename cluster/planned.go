package cluster

import (
	"regexp"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// plannedClause matches the first clause of what an owner tells its heir after a transfer, a drain, a stop, a failback or
// a change of the voters. Any other names a fault. Further reasons may follow.
var plannedClause = func() *regexp.Regexp {
	afterName := []string{lease.AskedForIt, lease.DrainedIt, lease.WasShuttingDown, lease.WasBeingRemoved, lease.WasLosingItsVote}
	alone := []string{lease.DrainedByOperator, lease.FailsBack, lease.AgentShuttingDown, lease.AgentStops, lease.AgentHasStopped}
	return regexp.MustCompile(`^(.+ (` + strings.Join(afterName, "|") + `)|` + strings.Join(alone, "|") + `)($|; | \(and \d+ more\)$)`)
}()

// IsPlanned reports whether a tenure began with a planned move, and not because the former owner was lost or had a fault.
// A handover whose reason was lost on the way counts as planned.
func IsPlanned(t Tenure) bool {
	clause, _, _ := strings.Cut(t.Reason, ": ") // the rest is any text, such as a check's output
	return plannedClause.MatchString(clause) || t.Rise == lease.Handover && t.Reason == ""
}
