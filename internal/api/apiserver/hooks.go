package apiserver

import (
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func postHooks(agent api.Agent) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		runner, ok := agent.(api.HookRunner)
		if !ok {
			return api.NewProblem(api.Refused, "this agent cannot run hooks")
		}
		var q api.HookRequest
		if err := readJSON(r, &q); err != nil {
			return err
		}
		runs, err := runner.RunHooks(r.Context(), q)
		if err != nil {
			return err
		}
		return writeJSON(w, runs)
	}
}
