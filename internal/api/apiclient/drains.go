package apiclient

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Drains returns the drained real servers, sorted by address.
func (c *Client) Drains(ctx context.Context) (drains []api.DrainedServer, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/drains", nil, nil, &drains)
	return drains, err
}

// DrainsPerService is like Drains, but lists a drain for a scope once for each of its services.
func (c *Client) DrainsPerService(ctx context.Context) (drains []api.DrainedServer, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/drains?per_service=true", nil, nil, &drains)
	return drains, err
}

// DrainServer stops new connections to a real server. It returns when the active director sends
// none, or when the request times out. The agent sets d.Since and d.Ended. d has either an address or a name.
func (c *Client) DrainServer(ctx context.Context, d ipvs.Drain) (result api.DrainResult, err error) {
	_, err = c.do(ctx, http.MethodPost, "/v1/drains", nil, d, &result)
	return result, err
}

// UndrainServer ends the drain with that target.
func (c *Client) UndrainServer(ctx context.Context, t ipvs.Target) (result api.DrainResult, err error) {
	_, err = c.do(ctx, http.MethodDelete, "/v1/drains?"+targetQuery(t), nil, nil, &result)
	return result, err
}

// UndrainMachine ends the drain of the machine with that name, in one service or, if that is zero, in all.
func (c *Client) UndrainMachine(ctx context.Context, name string, service ipvs.ServiceKey) (result api.DrainResult, err error) {
	query := url.Values{"name": {name}}
	if service != (ipvs.ServiceKey{}) {
		query.Set("service", service.String())
	}
	_, err = c.do(ctx, http.MethodDelete, "/v1/drains?"+query.Encode(), nil, nil, &result)
	return result, err
}

// Connections counts the open connections of a real server on the active director.
func (c *Client) Connections(ctx context.Context, t ipvs.Target) (connections api.Connections, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/drains/connections?"+targetQuery(t), nil, nil, &connections)
	return connections, err
}

func targetQuery(t ipvs.Target) string {
	query := url.Values{"address": {t.Address.String()}}
	if t.Port != 0 {
		query.Set("port", strconv.Itoa(int(t.Port)))
	}
	if t.Service != (ipvs.ServiceKey{}) {
		query.Set("service", t.Service.String())
	}
	if t.Only != "" {
		query.Set(api.QueryOnly, string(t.Only))
	}
	return query.Encode()
}
