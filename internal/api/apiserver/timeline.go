package apiserver

import (
	"net/http"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

func timelineOf(record spans.Record) api.Timeline {
	t := api.Timeline{Now: record.Now, Periods: []api.Period{}, Silent: silentOf(record)}
	for _, found := range spans.Periods(record) {
		p := api.Period{
			State: string(found.State), Node: found.Node, Start: found.Start, End: found.End,
			Cause: strings.Join(found.Causes, "; "), EndCause: found.EndCause,
			EndEstimated: found.Lost, StartEstimated: found.FromProof, Estimate: found.Estimate, AtLeast: found.AtLeast,
		}
		if found.Group == api.DefaultGroup && !found.Anycast {
			t.Periods = append(t.Periods, p)
			continue
		}
		p.Group, p.OneOwner = found.Group, !found.Anycast
		t.Groups = append(t.Groups, p)
	}
	t.Periods, t.Groups = t.Periods[max(0, len(t.Periods)-api.MaxPeriods):], newest(t.Groups)
	return t
}

// newest drops the oldest periods beyond MaxPeriods, but those that go on last: a group that has never moved keeps its lane.
func newest(list []api.Period) []api.Period {
	excess := len(list) - api.MaxPeriods
	list = slices.DeleteFunc(list, func(p api.Period) bool {
		if excess <= 0 || p.End.IsZero() {
			return false
		}
		excess--
		return true
	})
	return list[max(0, excess):]
}

func (rs *resources) getTimeline(w http.ResponseWriter, r *http.Request) error {
	record, err := recordOf(r.Context(), rs.agent)
	if err != nil {
		return err
	}
	return writeLarge(w, r, func() any { return timelineOf(record) })
}
