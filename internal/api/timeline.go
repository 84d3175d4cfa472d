package api

import "time"

// The states of a Period.
const (
	PeriodServing = "serving"
	PeriodMoving  = "moving"  // between two directors in a planned move; the former one relays packets if it can
	PeriodNobody  = "nobody"  // an outage: the group had no owner, or one that could not serve its clients
	PeriodUnknown = "unknown" // the record of a director that may have served is missing, or its owner had signs that clients got nothing
)

// MaxPeriods is the maximum length of each list of a Timeline. The newest periods are kept.
const MaxPeriods = 500

// Timeline says who served when. It reaches back as far as the record of service. Times are by the clock of the
// agent that answers, except for anycast groups and for events from before 0.6.0.
type Timeline struct {
	Now time.Time `json:"now"`
	// Periods covers the role of the active director without a hole, oldest first. Two periods overlap if clocks differ,
	// or if both halves of a pair served.
	Periods []Period `json:"periods"`
	// Groups has the periods in which a director served a group, oldest first. For a group with one owner it also has
	// those in between, like Periods.
	Groups []Period     `json:"groups,omitempty"`
	Silent []SilentNode `json:"silent"` // members that did not answer
}

// Period is a span of a Timeline.
type Period struct {
	State    string    `json:"state"`
	Node     string    `json:"node,omitempty"` // that served
	Group    string    `json:"group,omitempty"`
	OneOwner bool      `json:"one_owner,omitempty"` // Group is no anycast group
	Start    time.Time `json:"start"`
	End      time.Time `json:"end,omitzero"` // zero: it goes on
	Cause    string    `json:"cause"`        // of the start, as text
	EndCause string    `json:"end_cause,omitempty"`
	// EndEstimated means that the node recorded no end, as after a crash. End is the last proof of service;
	// with events from before 0.5.0, it is the latest possible time.
	EndEstimated bool `json:"end_estimated,omitempty"`
	// StartEstimated means that an outage begins at the last proof of service, and so may have been shorter.
	StartEstimated bool `json:"start_estimated,omitempty"`
	// Estimate and AtLeast mean the same as in RecordedOutage.
	Estimate bool `json:"estimate,omitempty"`
	AtLeast  bool `json:"at_least,omitempty"`
}
