package apiserver

import (
	"fmt"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func (rs *resources) getHealth(w http.ResponseWriter, r *http.Request) error {
	var query api.HealthQuery
	if text := r.URL.Query().Get("service"); text != "" {
		key, err := ipvs.ParseServiceKey(text)
		if err != nil {
			return api.NewProblem(api.Malformed, "service: "+err.Error())
		}
		query.Service = &key
	}
	health, err := rs.agent.Health(r.Context(), query)
	if err != nil {
		return err
	}
	health.Servers, health.Warnings = orEmpty(health.Servers), orEmpty(health.Warnings)
	return writeJSON(w, health)
}

func (rs *resources) postProbe(w http.ResponseWriter, r *http.Request) error {
	var probe api.Probe
	if err := readJSON(r, &probe); err != nil {
		return err
	}
	if !probe.Address.IsValid() {
		return api.NewProblem(api.Malformed, "address: is missing")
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
