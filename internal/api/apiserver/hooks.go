package apiserver

import (
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func (rs *resources) postHooks(w http.ResponseWriter, r *http.Request) error {
	var q api.HookRequest
	if err := readJSON(r, &q); err != nil {
		return err
	}
	runs, err := rs.agent.RunHooks(r.Context(), q)
	if err != nil {
		return err
	}
	return writeJSON(w, runs)
}
