package apiclient

import (
	"context"
	"io"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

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
	body, err := io.ReadAll(io.LimitReader(response.Body, api.MaxRequest))
	if response.StatusCode != http.StatusOK {
		return readProblem(response.StatusCode, body)
	}
	return err
}
