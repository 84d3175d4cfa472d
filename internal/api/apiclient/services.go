package apiclient

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func servicesQuery(q api.ServicesQuery) string {
	values := url.Values{}
	for name, text := range map[string]string{"service": q.Service, "match": q.Match, "sort": string(q.Sort)} {
		if text != "" {
			values.Set(name, text)
		}
	}
	if q.MatchServers {
		values.Set("match_servers", "true")
	}
	if q.Trouble {
		values.Set("trouble", "true")
	}
	if q.Limit != 0 {
		values.Set("limit", strconv.Itoa(q.Limit))
	}
	return values.Encode()
}

// Services returns virtual services with their health and traffic. The error is a Problem of kind
// NotFound if the query names a service that the table lacks, and of kind Refused if several services
// have that name.
func (c *Client) Services(ctx context.Context, query api.ServicesQuery) (report api.ServicesReport, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/services?"+servicesQuery(query), nil, nil, &report)
	return report, err
}
