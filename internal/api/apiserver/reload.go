package apiserver

import (
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func postReload(agent api.Agent) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		reloader, ok := agent.(api.Reloader)
		if !ok {
			return api.NewProblem(api.Refused, "this agent cannot reload its configuration")
		}
		result, err := reloader.Reload(r.Context(), author(r, ""))
		if err != nil {
			return err
		}
		result.Changed, result.Restart, result.Warnings = orEmpty(result.Changed), orEmpty(result.Restart), orEmpty(result.Warnings)
		return writeJSON(w, result)
	}
}
