package apiserver

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func (rs *resources) getEvents(w http.ResponseWriter, r *http.Request) error {
	query, err := readEventQuery(r)
	if err != nil {
		return err
	}
	if text := r.URL.Query().Get("limit"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > api.MaxEvents {
			return api.NewProblem(api.Malformed, fmt.Sprintf("limit %q: want 1 to %d", text, api.MaxEvents))
		}
		query.Limit = n
	}
	events, err := rs.agent.Events(r.Context(), query)
	if err != nil {
		return err
	}
	events.Events, events.Silent = orEmpty(events.Events), orEmpty(events.Silent)
	return writeLarge(w, r, func() any { return events })
}

// readEventQuery reads the parameters node and since.
func readEventQuery(r *http.Request) (q api.EventQuery, err error) {
	q = api.EventQuery{Node: r.URL.Query().Get("node"), Limit: api.DefaultEvents}
	if q.Since, err = api.ParsePosition(r.URL.Query().Get("since")); err != nil {
		return q, api.NewProblem(api.Malformed, "since "+err.Error())
	}
	return q, nil
}
