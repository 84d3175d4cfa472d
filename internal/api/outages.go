package api

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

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

func outagesOf(record spans.Record) Outages {
	all, periods := Outages{Now: record.Now, Outages: []RecordedOutage{}, Silent: silentOf(record)}, spans.Periods(record)
	if len(periods) > 0 {
		all.RecordedSince = spans.Later(periods[0].Start, record.Horizon)
	}
	for _, o := range spans.Outages(periods) {
		all.Outages = append(all.Outages, RecordedOutage{
			State: string(o.State), Start: o.Start, End: o.End, LengthMS: max(cmp.Or(o.End, record.Now).Sub(o.Start).Milliseconds(), 0),
			Estimate: o.Estimate, AtLeast: o.AtLeast, Groups: o.Groups, Causes: orEmpty(o.Causes), EndedBy: o.EndedBy(),
		})
	}
	return all
}

func (rs *resources) getOutages(w http.ResponseWriter, r *http.Request) error {
	record, err := recordOf(r.Context(), rs.agent)
	if err != nil {
		return err
	}
	return writeLarge(w, r, func() any { return outagesOf(record) })
}

// Outages returns all recorded outages.
func (c *Client) Outages(ctx context.Context) (all Outages, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/outages", nil, nil, &all)
	return all, err
}
