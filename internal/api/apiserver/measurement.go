package apiserver

import (
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func postForget(agent api.Agent) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		forgetter, ok := agent.(api.Forgetter)
		if !ok {
			return api.NewProblem(api.Refused, "this agent does not measure its clients")
		}

		var q api.ForgetRequest
		if err := readJSON(r, &q); err != nil {
			return err
		}
		if q.Address.Port() == 0 {
			return api.NewProblem(api.Malformed, "address: name a VIP and a port, such as 10.9.0.100:80")
		}

		result, err := forgetter.Forget(r.Context(), q)
		if err != nil {
			return err
		}
		return writeJSON(w, result)
	}
}
