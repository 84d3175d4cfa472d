package apiclient

import (
	"context"
	"net/http"
	"net/url"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// Health returns the results of the health checks.
func (c *Client) Health(ctx context.Context, query api.HealthQuery) (health api.HealthReport, err error) {
	path := "/v1/health"
	if query.Service != nil {
		path += "?service=" + url.QueryEscape(query.Service.String())
	}
	_, err = c.do(ctx, http.MethodGet, path, nil, nil, &health)
	return health, err
}

// HealthOf returns the results for all services with a name, if parameter is "name", or for a machine, if it is "server".
// See api.HealthReport.Selected.
func (c *Client) HealthOf(ctx context.Context, parameter, text string) (health api.HealthReport, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/health?"+url.Values{parameter: {text}}.Encode(), nil, nil, &health)
	return health, err
}

// Probe probes a real server once, from the node that receives the request. The result changes nothing.
func (c *Client) Probe(ctx context.Context, probe api.Probe) (result api.ProbeResult, err error) {
	_, err = c.do(ctx, http.MethodPost, "/v1/probe", nil, probe, &result)
	return result, err
}
