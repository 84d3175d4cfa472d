package api

// A Judgement says how the cluster is doing. The first line of status, its exit status, the metrics and the page's
// banner all show it. The agent derives it from the reports of all members.
type Judgement struct {
	// State is JudgedOK, JudgedAttention or JudgedOutage. It is JudgedOK exactly if Status.NeedsAttention is empty, and
	// JudgedOutage exactly if Status.Outage is not nil.
	State   string `json:"state"`
	Service string `json:"service"`         // what clients get: ServiceFull, ServiceDegraded, ServicePartial, ServiceNone or ServiceIdle
	Title   string `json:"title,omitempty"` // the worst news in a few words; empty: only who serves
	Cause   string `json:"cause,omitempty"` // of an outage, as text

	// The conditions. If one is ConditionUnmet, State is not JudgedOK.
	OneOwner     string `json:"one_owner"`     // each VIP has exactly one owner, and each group a director that announces it
	Working      string `json:"working"`       // the owner is connected, and what it tracks works there
	CurrentTable string `json:"current_table"` // every member has the current table
	Standby      string `json:"standby"`       // another director could take over
}

// The values of Judgement.State.
const (
	JudgedOK        = "ok"
	JudgedAttention = "attention"
	JudgedOutage    = "outage"
)

// The values of Judgement.Service.
const (
	ServiceFull     = "full"
	ServiceDegraded = "degraded" // clients are served, but servers are down, or only reserves or half of a pair serve
	ServicePartial  = "partial"  // the clients of some addresses or services get nothing, or may get nothing
	ServiceNone     = "none"     // clients get nothing, as far as this node can see
	ServiceIdle     = "idle"     // the table is empty
)

// The values of NodeStatus.Stage, which tell the periods of grace of an agent that has just started.
const (
	StageStarting = "starting" // its first 10 s
	StageWarming  = "warming"  // the rest of its first minute
	StageRunning  = "running"
)

// The values of a Judgement's conditions.
const (
	ConditionMet     = "yes"
	ConditionUnmet   = "no"      // or not known to be met
	ConditionExcused = "excused" // not met, but on purpose, or only for a period of grace
)
