package api

import (
	"fmt"
	"strings"
	"time"
)

// Limits for EventQuery.Limit.
const (
	DefaultEvents = 100
	MaxEvents     = 2000
)

// EventQuery selects events.
type EventQuery struct {
	Node  string // name or id of a member; empty: all members
	Limit int    // the maximum number of events, 1 to MaxEvents; 0 means DefaultEvents
	// Since selects the events after a position, as long as the nodes remember them. Limit then has no
	// effect. Empty: the newest events.
	Since Position
}

// Events lists the newest events of the members, oldest first. Each node keeps its newest 1,000 events, even across
// agent restarts.
type Events struct {
	Events []Event      `json:"events"`
	Silent []SilentNode `json:"silent"` // members that did not answer; Events may have copies of their earlier events
}

// SilentNode is a member that did not return its events.
type SilentNode struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}

// Event is a change on a node, usually of its role.
type Event struct {
	// ID is unique in the cluster, even after a restart. It ends with a number that increases with each event of a
	// node.
	ID       string    `json:"id"`
	Time     time.Time `json:"time"` // by the node's clock, to the millisecond
	Node     string    `json:"node"`
	Kind     string    `json:"kind"`             // one word, such as active or standby; later versions may add kinds
	Term     uint64    `json:"term,omitempty"`   // raft's term, for a role change
	Cause    string    `json:"cause"`            // as text
	By       string    `json:"by,omitempty"`     // the caller of an operation; Cause names it too
	Reason   string    `json:"reason,omitempty"` // that the caller gave
	To       string    `json:"to,omitempty"`     // the intended successor, if the node stepped down for a planned move
	From     string    `json:"from,omitempty"`   // the moment from which the first step is counted
	Steps    []Step    `json:"steps,omitempty"`
	TotalMS  int64     `json:"total_ms,omitempty"`  // sum of the steps
	Groups   []string  `json:"groups,omitempty"`    // for serving, reserve, withdrawn and outages; the first 100
	OneOwner bool      `json:"one_owner,omitempty"` // each of Groups has one owner; otherwise they are anycast groups
	// Former is the previous owner, for active and serving. Without Since, it has handed over.
	Former string `json:"former,omitempty"`
	// Planned means that a planned move has made this node the owner. Only the agent that has added the event knows that.
	Planned bool `json:"-"`
	// Since is the last proof of service: when Former was last heard (without Former: when this node last served),
	// when the previous run was last alive (started), when the lease was last granted (standby and withdrawn, if no
	// majority has renewed it), or when the outage began (EventOutageEnded).
	Since time.Time `json:"since,omitzero"`
}

// The kinds of event for an outage. They are dated back to its start and its end. Their Groups may name DefaultGroup.
const (
	EventOutage      = "outage"
	EventOutageEnded = "outage-ended"
)

// Step is one part of an event, such as the start of the sync daemon in a failover.
type Step struct {
	Name string `json:"name"`
	MS   int64  `json:"ms"` // since the previous step
}

// StepsText returns the steps as one line, and "" when there are none.
func (e Event) StepsText() string {
	if len(e.Steps) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString(e.From)
	for _, s := range e.Steps {
		fmt.Fprintf(&b, " -> %s %d ms", s.Name, s.MS)
	}
	return b.String()
}
