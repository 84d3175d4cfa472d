package apiclient

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// Events returns the newest events of the members.
func (c *Client) Events(ctx context.Context, query api.EventQuery) (events api.Events, err error) {
	parameters := url.Values{}
	if query.Node != "" {
		parameters.Set("node", query.Node)
	}
	if query.Limit != 0 {
		parameters.Set("limit", strconv.Itoa(query.Limit))
	}
	if len(query.Since) > 0 {
		parameters.Set("since", query.Since.String())
	}
	path := "/v1/events"
	if len(parameters) > 0 {
		path += "?" + parameters.Encode()
	}
	_, err = c.do(ctx, http.MethodGet, path, nil, nil, &events)
	return events, err
}
