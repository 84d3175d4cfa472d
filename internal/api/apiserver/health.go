package apiserver

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func (rs *resources) getHealth(w http.ResponseWriter, r *http.Request) error {
	query, err := rs.readHealthQuery(r)
	if err != nil {
		return err
	}
	health, err := rs.agent.Health(r.Context(), query)
	if err != nil {
		return err
	}
	health.Servers, health.Warnings = orEmpty(health.Servers), orEmpty(health.Warnings)
	return writeJSON(w, health)
}

// readHealthQuery reads the one of the parameters service, name and server that r has.
func (rs *resources) readHealthQuery(r *http.Request) (query api.HealthQuery, err error) {
	service, name, server := r.URL.Query().Get("service"), r.URL.Query().Get("name"), r.URL.Query().Get("server")
	switch given := slices.DeleteFunc([]string{service, name, server}, func(s string) bool { return s == "" }); {
	case len(given) == 0:
		return query, nil
	case len(given) > 1:
		return query, api.NewProblem(api.Malformed, "want at most one of service, name and server")
	case service != "":
		key, err := ipvs.ParseServiceKey(service)
		if err != nil {
			return query, api.NewProblem(api.Malformed, "service: "+err.Error())
		}
		return api.HealthQuery{Service: &key}, nil
	}

	view, _, err := rs.machines(r, ipvs.ServiceKey{})
	if err != nil {
		return query, err
	}
	if name != "" {
		if query.Services = view.ServicesNamed(name); len(query.Services) == 0 {
			return query, api.NewProblem(api.NotFound, fmt.Sprintf("no virtual service has the name %q", name))
		}
		return query, nil
	}

	m, err := api.FindMachine(view, server)
	if err != nil {
		return query, api.NewProblem(api.NotFound, err.Error())
	}
	return api.HealthQuery{Services: view.ServicesOf(m), Servers: m.Servers}, nil
}

func (rs *resources) postProbe(w http.ResponseWriter, r *http.Request) error {
	var probe api.Probe
	if err := readJSON(r, &probe); err != nil {
		return err
	}
	if probe.Definition != nil {
		probe.Definition.Name = probe.Check
		if err := probe.Definition.Validate(); err != nil {
			return api.NewProblem(api.Invalid, fmt.Sprintf("check %s: %v", probe.Check, err))
		}
	}
	result, err := rs.agent.Probe(r.Context(), probe)
	if err != nil {
		return err
	}
	result.Steps = orEmpty(result.Steps)
	return writeJSON(w, result)
}
