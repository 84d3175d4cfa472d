package api

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// OutagePartial is the state of a RecordedOutage of some services or programs, while the rest of their groups is served.
const OutagePartial = "partial"

// Outages lists the outages in the record of service, oldest first.
type Outages struct {
	Now time.Time `json:"now"`
	// RecordedSince is the start of the record. It is zero if no director has served yet.
	RecordedSince time.Time        `json:"recorded_since,omitzero"`
	Outages       []RecordedOutage `json:"outages"`
	// Silent has the members that did not answer.
	Silent []SilentNode `json:"silent"`
}

// A RecordedOutage is a time in which the clients of some groups or services got nothing, or may have got nothing.
type RecordedOutage struct {
	// State is PeriodNobody or PeriodUnknown for whole groups, or OutagePartial.
	State string    `json:"state"`
	Start time.Time `json:"start"`
	End   time.Time `json:"end,omitzero"` // zero: it goes on
	// LengthMS counts from the last proof of service to End, or else to Outages.Now.
	LengthMS int64 `json:"length_ms"`
	// Estimate means that the length may be off by more than 2 s. It errs on the long side, except with AtLeast.
	Estimate bool `json:"estimate,omitempty"`
	AtLeast  bool `json:"at_least,omitempty"`
	// Exact means that Start and End are when health checks or an operator took the servers out and put them back.
	Exact  bool     `json:"exact,omitempty"`
	Groups []string `json:"groups"`
	// Services have failed for reasons of their own. With MoreServices, more have failed than the record can name.
	// A partial outage with neither is one of the tracked programs.
	Services     []FailedService `json:"services,omitempty"`
	MoreServices bool            `json:"more_services,omitempty"`
	Causes       []string        `json:"causes"`
	// EndedBy is the director that served afterwards, if that is known.
	EndedBy string `json:"ended_by,omitempty"`
}

// A FailedService is a service, or a port that has failed alone. Name is the one that the service had then.
type FailedService struct {
	Service ipvs.ServiceKey `json:"service"`
	Name    string          `json:"name,omitempty"`
}
