package api

import (
	"context"
	"io"
	"net/http"
)

const postTurn = "POST /v1/turn"

// TurnKeeper is an Agent that ends a turn of its director when the turn's process has died.
type TurnKeeper interface {
	// HoldTurn says that a drain of this director belongs to a turn, whose process lives until release is called.
	HoldTurn() (release func(), err error)
}

// holdTurn answers at once, but ends the response only when the client or the agent goes.
func holdTurn(agent Agent) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		keeper, ok := agent.(TurnKeeper)
		if !ok {
			return NewProblem(Refused, "this agent keeps no turns")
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

// HoldTurn tells the agent of c that a drain of its director belongs to a turn of this process. It calls held when
// the agent has recorded that, and returns when ctx or the connection ends.
func HoldTurn(ctx context.Context, c *Client, held func()) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "/v1/turn", nil)
	if err != nil {
		return err
	}
	response, err := c.RoundTrip(r)
	if err != nil {
		return c.noAnswer(err, false)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		held()
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, MaxRequest))
	if response.StatusCode != http.StatusOK {
		return readProblem(response.StatusCode, body)
	}
	return err
}
