package apiclient

import (
	"context"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// Whoami returns what the agent knows about this client.
func (c *Client) Whoami(ctx context.Context) (answer api.Whoami, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/whoami", nil, nil, &answer)
	return answer, err
}
