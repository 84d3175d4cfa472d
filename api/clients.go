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
