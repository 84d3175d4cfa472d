package apiclient

import (
	"context"
	"net/http"
	"net/url"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// Why explains why a client's connections work or fail. It takes up to a few seconds if the active director has
// many connections.
func (c *Client) Why(ctx context.Context, query api.WhyQuery) (why api.Why, err error) {
	values := url.Values{"client": {query.Client.String()}}
	if query.Service != nil {
		values.Set("service", query.Service.String())
	}
	_, err = c.do(ctx, http.MethodGet, "/v1/why?"+values.Encode(), nil, nil, &why)
	return why, err
}
