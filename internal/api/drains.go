package api

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// DrainedServer is a drained real server.
type DrainedServer struct {
	Drain    ipvs.Drain        `json:"drain"`
	Services []ipvs.ServiceKey `json:"services"` // with a destination that the drain covers, even a deleted one
	// Deleted is set if Drain only stands for the delete_delay of this destination. No undrain ends that.
	Deleted *ipvs.Destination `json:"deleted,omitempty"`
}

// DrainResult is the result of a committed drain or undrain.
type DrainResult struct {
	Changed  bool              `json:"changed"`           // false: the server was already drained, with no later deadline
	Services []ipvs.ServiceKey `json:"services"`          // in the table, with a destination that the drain covers
	Pending  string            `json:"pending,omitempty"` // why the active director may still send new connections; empty: it sends none
	Warnings []Warning         `json:"warnings,omitempty"`

	// Deadline is when the server's connections end; zero: never. An earlier drain may have set it.
	Deadline time.Time `json:"deadline,omitzero"`
	// Ended means that the deadline has passed.
	Ended bool `json:"ended,omitempty"`
	// Deleted means that Services had the server only for their delete_delay, so that no new drain was stored.
	Deleted bool `json:"deleted,omitempty"`
}

// Connections counts the connections of a real server.
type Connections struct {
	Node      string `json:"node"`      // the active director, whose kernel has them; with groups, a director that still sends new ones, if any
	Open      uint64 `json:"open"`      // for UDP, flows that have not timed out
	Receiving int    `json:"receiving"` // destinations that still get new connections

	// PersistentClients would return to the server. They count only if the table has persistent_clients: stay.
	PersistentClients uint64 `json:"persistent_clients,omitempty"`
}

func (rs *resources) getDrains(w http.ResponseWriter, r *http.Request) error {
	split, err := boolQuery(r, "per_service")
	if err != nil {
		return err
	}
	drains, err := rs.agent.Drains(r.Context())
	if err == nil && split {
		history, _ := rs.agent.(drainSplitter)
		drains, err = perService(r.Context(), drains, history)
	}
	if err != nil {
		return err
	}
	drains = append([]DrainedServer{}, drains...)
	for i := range drains {
		drains[i].Services = orEmpty(drains[i].Services)
	}
	return writeJSON(w, drains)
}

// Drains returns the drained real servers, sorted by address.
func (c *Client) Drains(ctx context.Context) (drains []DrainedServer, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/drains", nil, nil, &drains)
	return drains, err
}

// DrainsPerService is like Drains, but lists a drain for a scope once for each of its services.
func (c *Client) DrainsPerService(ctx context.Context) (drains []DrainedServer, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/drains?per_service=true", nil, nil, &drains)
	return drains, err
}

func (rs *resources) postDrain(w http.ResponseWriter, r *http.Request) error {
	var d ipvs.Drain
	if err := readJSON(r, &d); err != nil {
		return err
	}
	if !d.Address.IsValid() {
		return NewProblem(Malformed, "address is missing")
	}
	if d.Only != "" {
		scope, err := ipvs.ParseScope(string(d.Only))
		if err != nil || d.Service != (ipvs.ServiceKey{}) {
			return NewProblem(Malformed, "only: want prefixes or keys of services, with commas between them, in a drain without a service")
		}
		if d.Only = ipvs.ScopeText(scope.String()); !callerOf(r).Grant().Only.Covers(scope) {
			return forbidden(r, "may not drain "+d.Target().String())
		}
	}
	services, err := rs.checkServer(r, d.Target())
	if err != nil {
		return err
	}
	op := operation{kind: EventServerDrained, did: "drained the server " + d.Target().String(), by: d.By, reason: d.Reason}
	if d.Deadline.Set {
		op.did += " with a deadline of " + d.Deadline.After.String()
	}
	d.By, d.Reason = author(r, d.By), cmp.Or(d.Reason, r.URL.Query().Get("message"))
	return answerDrain(rs.agent, w, r, op, func(ctx context.Context) (DrainResult, error) {
		return rs.drain(ctx, d, callerOf(r).Grant().Only, services)
	})
}

// DrainServer stops new connections to a real server. It returns when the active director sends
// none, or when the request times out. The agent sets d.Since and d.Ended.
func (c *Client) DrainServer(ctx context.Context, d ipvs.Drain) (result DrainResult, err error) {
	_, err = c.do(ctx, http.MethodPost, "/v1/drains", nil, d, &result)
	return result, err
}

func (rs *resources) deleteDrain(w http.ResponseWriter, r *http.Request) error {
	t, err := readTarget(r)
	if err != nil {
		return err
	}
	meant, stay, err := rs.drainsMeant(r, t)
	if err != nil {
		return err
	}
	op := operation{kind: EventServerUndrained, did: "undrained the server " + t.String()}
	return answerDrain(rs.agent, w, r, op, func(ctx context.Context) (DrainResult, error) {
		result, err := rs.undrain(ctx, callerOf(r).Grant().Only, meant)
		result.Warnings = append(result.Warnings, stay...)
		return result, err
	})
}

// UndrainServer ends the drain with that target.
func (c *Client) UndrainServer(ctx context.Context, t ipvs.Target) (result DrainResult, err error) {
	_, err = c.do(ctx, http.MethodDelete, "/v1/drains?"+targetQuery(t), nil, nil, &result)
	return result, err
}

func (rs *resources) getConnections(w http.ResponseWriter, r *http.Request) error {
	t, err := readTarget(r)
	if err != nil {
		return err
	}
	connections, err := rs.agent.Connections(r.Context(), t)
	if err != nil {
		return err
	}
	return writeJSON(w, connections)
}

// Connections counts the open connections of a real server on the active director.
func (c *Client) Connections(ctx context.Context, t ipvs.Target) (connections Connections, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/drains/connections?"+targetQuery(t), nil, nil, &connections)
	return connections, err
}

func answerDrain(agent Agent, w http.ResponseWriter, r *http.Request, op operation, change func(context.Context) (DrainResult, error)) error {
	var result DrainResult
	err := perform(agent, r, op, func(ctx context.Context) (_ bool, err error) {
		result, err = change(ctx)
		return result.Changed, err
	})
	if err != nil {
		return err
	}
	result.Services = orEmpty(result.Services)
	return writeJSON(w, result)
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
		query.Set(only, string(t.Only))
	}
	return query.Encode()
}

// readTarget reads the query that targetQuery returned.
func readTarget(r *http.Request) (t ipvs.Target, err error) {
	query := r.URL.Query()
	if t.Address, err = netip.ParseAddr(query.Get("address")); err != nil {
		return t, NewProblem(Malformed, "address: "+err.Error())
	}
	if text := query.Get("port"); text != "" {
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return t, NewProblem(Malformed, "port "+strconv.Quote(text)+": want 0 to 65535")
		}
		t.Port = uint16(port)
	}
	if text := query.Get("service"); text != "" {
		if t.Service, err = ipvs.ParseServiceKey(text); err != nil {
			return t, NewProblem(Malformed, err.Error())
		}
	}
	if text := query.Get(only); text != "" {
		scope, err := ipvs.ParseScope(text)
		if err != nil {
			return t, NewProblem(Malformed, only+": "+err.Error())
		}
		t.Only = ipvs.ScopeText(scope.String())
	}
	return t, nil
}
