package apiserver

import (
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

const postPlan = "POST /v1/plan"

// readCut reads the query parameter api.QueryNow.
func readCut(r *http.Request) (api.Cut, error) {
	if api.Cut(r.URL.Query().Get(api.QueryNow)) == api.CutUnlessWritten {
		return api.CutUnlessWritten, nil
	}

	now, err := boolQuery(r, api.QueryNow)
	if now {
		return api.CutNow, err
	}
	return api.CutLater, err
}

func (rs *resources) postPlan(w http.ResponseWriter, r *http.Request) error {
	var p api.Proposal
	err := rs.readTable(r, &p)
	if err == nil {
		p.Only, err = readScope(r)
	}
	if err == nil {
		p.Cut, err = readCut(r)
	}
	if err != nil {
		return err
	}
	kinds := 0
	for _, set := range []bool{len(p.Changes) > 0, p.Replace != nil, p.Rollback != nil, p.Drain != nil} {
		if set {
			kinds++
		}
	}
	if kinds != 1 {
		return api.NewProblem(api.Malformed, "want exactly one of changes, replace, rollback and drain")
	}
	if err := rs.admitMarks(r, p.Replace, p.Changes); err != nil {
		return err
	}
	p.Granted = callerOf(r).Grant().Only
	plan, err := rs.agent.Plan(r.Context(), p)
	switch {
	case api.KindOf(err) == api.Forbidden:
		return refusal(r, p.Only, err)
	case err != nil:
		return err
	}
	return writeJSON(w, plan)
}
