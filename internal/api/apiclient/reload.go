package apiclient

import (
	"context"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// Reload makes the agent of c apply its configuration file, and waits for the outcome. It concerns no other node.
func Reload(ctx context.Context, c *Client) (result api.Reloaded, err error) {
	_, err = c.do(ctx, http.MethodPost, "/v1/reload", nil, nil, &result)
	return result, err
}
