package apiclient

import (
	"context"
	"net/http"
	"net/url"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// Outages returns the recorded outages of the service with that name or key, or all if service is empty.
func (c *Client) Outages(ctx context.Context, service string) (all api.Outages, err error) {
	path := "/v1/outages"
	if service != "" {
		path += "?service=" + url.QueryEscape(service)
	}
	_, err = c.do(ctx, http.MethodGet, path, nil, nil, &all)
	return all, err
}
