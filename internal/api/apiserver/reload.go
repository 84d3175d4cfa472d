package apiserver

import "net/http"

func (rs *resources) postReload(w http.ResponseWriter, r *http.Request) error {
	result, err := rs.agent.Reload(r.Context(), author(r, ""))
	if err != nil {
		return err
	}
	result.Changed, result.Restart, result.Warnings = orEmpty(result.Changed), orEmpty(result.Restart), orEmpty(result.Warnings)
	return writeJSON(w, result)
}
