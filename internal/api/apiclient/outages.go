package apiclient

import (
	"context"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// Outages returns all recorded outages.
func (c *Client) Outages(ctx context.Context) (all api.Outages, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/outages", nil, nil, &all)
	return all, err
}
