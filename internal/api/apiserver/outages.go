package apiserver

import (
	"cmp"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

func outagesOf(record spans.Record) api.Outages {
	all, periods := api.Outages{Now: record.Now, Outages: []api.RecordedOutage{}, Silent: silentOf(record)}, spans.Periods(record)
	if len(periods) > 0 {
		all.RecordedSince = spans.Later(periods[0].Start, record.Horizon)
	}
	for _, o := range spans.Outages(periods) {
		all.Outages = append(all.Outages, api.RecordedOutage{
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
