package apiserver

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

// outagesOf returns the outages of a subject, or all if that is nil.
func outagesOf(record spans.Record, about *subject) api.Outages {
	var list spans.Listing
	if about == nil {
		list = spans.List(record, nil)
	} else {
		list = spans.List(record, about.mayBe)
		list.Outages = slices.DeleteFunc(list.Outages, func(o spans.Outage) bool { return !about.suffered(o) })
	}

	all := api.Outages{Now: record.Now, RecordedSince: list.Since, Outages: []api.RecordedOutage{}, Silent: silentOf(record)}
	for _, o := range list.Outages {
		one := api.RecordedOutage{
			State: string(o.State), Start: o.Start, End: o.End, LengthMS: max(cmp.Or(o.End, record.Now).Sub(o.Start).Milliseconds(), 0),
			Estimate: o.Estimate, AtLeast: o.AtLeast, Exact: o.Exact, Groups: o.Groups, Causes: orEmpty(o.Causes), EndedBy: o.EndedBy(),
		}
		for _, s := range o.Services {
			if s == (spans.Service{}) {
				one.MoreServices = true
			} else {
				one.Services = append(one.Services, api.FailedService{Service: s.Key, Name: s.Name})
			}
		}

		// The subject may or may not have been among the services without a name.
		if about != nil && o.State == spans.Partial && one.MoreServices && len(one.Services) == 0 {
			one.State = api.PeriodUnknown
		}
		all.Outages = append(all.Outages, one)
	}
	return all
}

func (rs *resources) getOutages(w http.ResponseWriter, r *http.Request) error {
	record, err := recordOf(r.Context(), rs.agent)
	if err != nil {
		return err
	}

	var about *subject
	if text := r.URL.Query().Get("service"); text != "" {
		if about, err = findSubject(r.Context(), rs.agent, record, text); err != nil {
			return err
		}
	}
	return writeLarge(w, r, func() any { return outagesOf(record, about) })
}
