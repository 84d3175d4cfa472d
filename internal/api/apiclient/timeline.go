package apiclient

import (
	"context"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// Timeline returns who served when.
func (c *Client) Timeline(ctx context.Context) (t api.Timeline, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/timeline", nil, nil, &t)
	return t, err
}
