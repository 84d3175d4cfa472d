package apiserver

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func (rs *resources) getServices(w http.ResponseWriter, r *http.Request) error {
	query, err := readServicesQuery(r)
	if err != nil {
		return err
	}
	report, err := rs.agent.Services(r.Context(), query)
	if api.KindOf(err) == api.Refused && query.Service != "" { // several services may have that name
		if view, unread := rs.agent.Table(r.Context(), true); unread == nil {
			if meant := rs.agent.LocalNames().Meant(query.Service, view.Table.Bearers(query.Service, false), callerOf(r).Grant().Only); len(meant) == 1 {
				report, err = rs.agent.Services(r.Context(), api.ServicesQuery{Service: meant[0].Service.String()})
			}
		}
	}
	if err != nil {
		return err
	}
	report.Services = orEmpty(report.Services)
	return writeLarge(w, r, func() any { return report })
}

// readServicesQuery reads the query of a request for services.
func readServicesQuery(r *http.Request) (q api.ServicesQuery, err error) {
	values := r.URL.Query()
	q = api.ServicesQuery{Service: values.Get("service"), Match: values.Get("match"), Sort: api.ServicesOrder(values.Get("sort"))}
	if q.Sort != "" && !slices.Contains(api.ServicesOrders(), q.Sort) {
		return q, api.NewProblem(api.Malformed, fmt.Sprintf("sort %q: want one of %v", q.Sort, api.ServicesOrders()))
	}
	if text := values.Get("limit"); text != "" {
		if q.Limit, err = strconv.Atoi(text); err != nil || q.Limit < 1 || q.Limit > api.MaxServices {
			return q, api.NewProblem(api.Malformed, fmt.Sprintf("limit %q: want 1 to %d", text, api.MaxServices))
		}
	}
	if q.MatchServers, err = boolQuery(r, "match_servers"); err != nil {
		return q, err
	}
	q.Trouble, err = boolQuery(r, "trouble")
	return q, err
}
