package api

import "github.com/ipvs-ha/ipvs-ha/ipvs"

// What the clients of a group get. These are the values of GroupSummary.Clients.
const (
	ClientsServed = "served"
	// ClientsPartly means that some clients get nothing, or may get nothing, while the others are served.
	ClientsPartly    = "partly served"
	ClientsNotServed = "not served"
	ClientsUnknown   = "unknown"
)

// MaxUnserved is the greatest length of NodeStatus.Unserved.
const MaxUnserved = 100

// Unserved names a service of which some new clients get nothing, although its servers pass their checks.
type Unserved struct {
	Service ipvs.ServiceKey `json:"service"`
	// All means that no new client of the service gets an answer.
	All bool `json:"all,omitempty"`
	// Cause says why, for people. It does not name the service or the director.
	Cause string `json:"cause"`
	// AgeMS is the time since the director last had no sign of this.
	AgeMS int64 `json:"age_ms"`
}

// Signs are what only a director that serves a group can see of its clients' way.
type Signs struct {
	Group string `json:"group"`
	// Listens means that a tracked program listens for the group's VIPs.
	Listens bool `json:"listens,omitempty"`
	// ClosedPort says for people that a tracked program, which passes its check, no longer listens for them.
	ClosedPort string `json:"closed_port,omitempty"`
	// Reconfigured means that it seems to run without that port on purpose.
	Reconfigured bool `json:"reconfigured,omitempty"`
	// Unstarted says for people why a check with owner_only has had no result, if the hook active could not run either.
	Unstarted string `json:"unstarted,omitempty"`
	// Silent names a VIP interface on which nothing is heard, although a gateway used to answer.
	Silent string `json:"silent,omitempty"`
	// Unanswered means that the group's last owner has found all servers broken or full, and that no client has got through since.
	Unanswered bool `json:"unanswered,omitempty"`
	// StaysClosed means that ClosedPort has lasted for longer than a restart takes.
	StaysClosed bool `json:"stays_closed,omitempty"`
	// ServesPort means that a port of the group still has clients, while those of another fail.
	ServesPort bool `json:"serves_port,omitempty"`
	// Replies means that a new connection has got a reply since the director found its last reason to doubt that.
	// ProgramReplies means that the reply came from a program on the director, which may be the tracked one.
	Replies        bool `json:"replies,omitempty"`
	ProgramReplies bool `json:"program_replies,omitempty"`
	// Refuted counts the services whose clients get replies, although no server passes its ping or TCP check.
	Refuted int `json:"refuted,omitempty"`
}
