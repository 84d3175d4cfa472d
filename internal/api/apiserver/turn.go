package apiserver

import "net/http"

const postTurn = "POST /v1/turn"

// holdTurn answers at once, but ends the response only when the client or the agent goes.
func (rs *resources) holdTurn(w http.ResponseWriter, r *http.Request) error {
	release, err := rs.agent.HoldTurn()
	if err != nil {
		return err
	}
	defer release()
	if http.NewResponseController(w).Flush() == nil {
		<-r.Context().Done()
	}
	return nil
}
