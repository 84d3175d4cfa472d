package apiserver

import (
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func (rs *resources) postForget(w http.ResponseWriter, r *http.Request) error {
	var q api.ForgetRequest
	if err := readJSON(r, &q); err != nil {
		return err
	}
	if q.Address.Port() == 0 {
		return api.NewProblem(api.Malformed, "address: name a VIP and a port, such as 10.9.0.100:80")
	}

	result, err := rs.agent.Forget(r.Context(), q)
	if err != nil {
		return err
	}
	return writeJSON(w, result)
}
