package lease

import "time"

// A Request asks a voter for the lease.
type Request struct {
	Term   uint64        `json:"term"`           // of the leader that sends the request
	Sent   time.Duration `json:"sent"`           // by the leader's clock
	Length time.Duration `json:"length"`         // at most timing.MaxLease; 0: a probe, which withdraws the earlier requests
	Target string        `json:"heir,omitempty"` // id of the transfer target, which the voters may elect; "": none
	Why    string        `json:"why,omitempty"`  // the reason for the transfer
	// Usual is the leader's Timing.Lease if Length is stretched, and otherwise 0.
	Usual time.Duration `json:"usual,omitempty"`
	// Fitness holds the other directors' fitness by id, without reasons. A leader that pleads (see Fitness.Dead) also lists
	// itself, in MaxClass.
	Fitness map[string]Fitness `json:"fitness,omitempty"`
}

// A Report is a voter's answer to a Request that it grants.
type Report struct {
	Fitness             // of the voter, without reasons
	LastIndex    uint64 `json:"last_index"`       // of the voter's log
	HandedOver   bool   `json:"passed,omitempty"` // the voter had the lease, and has released it for this request
	Why          string `json:"why,omitempty"`    // the reason for the release
	ReleasedByID string `json:"freed,omitempty"`  // id of another node that has told the voter of its release
}

// A Release tells a voter that the leader has released the lease.
type Release struct {
	Term uint64        `json:"term"` // as in Request
	Sent time.Duration `json:"sent"`
	Why  string        `json:"why,omitempty"`
}

// A PollRequest asks a voter whether it would elect the sender in place of a lost leader.
type PollRequest struct {
	Term      uint64 `json:"term"`
	LastIndex uint64 `json:"last_index"`
	LastTerm  uint64 `json:"last_term"`
	// Fitness is the sender's, without reasons.
	Fitness Fitness `json:"fitness"`
}

// A PollAnswer is the answer to a PollRequest.
type PollAnswer struct {
	Free bool `json:"free"` // the voter agrees
	// Wait is the time remaining on the lease that the voter has granted; 0: it has ended.
	Wait time.Duration `json:"wait,omitempty"`
}
