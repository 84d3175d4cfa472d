package api

import "time"

// Outages lists the gaps in the record of service, oldest first.
type Outages struct {
	Now time.Time `json:"now"`
	// RecordedSince is the start of the record. It is zero if no director has served yet.
	RecordedSince time.Time        `json:"recorded_since,omitzero"`
	Outages       []RecordedOutage `json:"outages"`
	// Silent has the members that did not answer.
	Silent []SilentNode `json:"silent"`
}

// A RecordedOutage is a time in which the clients of some groups got nothing, or may have got nothing.
type RecordedOutage struct {
	// State is PeriodNobody or PeriodUnknown.
	State string    `json:"state"`
	Start time.Time `json:"start"`
	End   time.Time `json:"end,omitzero"` // zero: it goes on
	// LengthMS counts from the last proof of service to End, or else to Outages.Now.
	LengthMS int64 `json:"length_ms"`
	// Estimate means that the length may be off by more than 2 s. It errs on the long side, except with AtLeast.
	Estimate bool     `json:"estimate,omitempty"`
	AtLeast  bool     `json:"at_least,omitempty"`
	Groups   []string `json:"groups"`
	Causes   []string `json:"causes"`
	// EndedBy is the director that served afterwards, if that is known.
	EndedBy string `json:"ended_by,omitempty"`
}
