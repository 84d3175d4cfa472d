package lease

// These words end the first clause of the reason of a planned move; see cluster.IsPlanned. The members of the previous
// release send the same, so keep them.
const (
	AskedForIt        = "asked for it"
	DrainedIt         = "drained it"
	WasShuttingDown   = "was shutting down"
	WasBeingRemoved   = "was being removed from the cluster"
	WasLosingItsVote  = "was losing its vote"
	DrainedByOperator = "drained by the operator"
	FailsBack         = "failback"
	AgentShuttingDown = "its agent is shutting down"
	AgentStops        = "its agent stops"
	AgentHasStopped   = "its agent has stopped"
)
