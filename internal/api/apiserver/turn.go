package apiserver

import (
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

const postTurn = "POST /v1/turn"

// holdTurn answers at once, but ends the response only when the client or the agent goes.
func holdTurn(agent api.Agent) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		keeper, ok := agent.(api.TurnKeeper)
		if !ok {
			return api.NewProblem(api.Refused, "this agent keeps no turns")
		}
		release, err := keeper.HoldTurn()
		if err != nil {
			return err
		}
		defer release()
		if http.NewResponseController(w).Flush() == nil {
			<-r.Context().Done()
		}
		return nil
	}
}
