package api

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Monitor reports on one node to monitoring systems, load balancers and other machines. Its methods return at once,
// without asking other nodes.
type Monitor interface {
	// Metrics writes metrics in Prometheus' text format.
	Metrics(w io.Writer, q MetricsQuery) error
	// Ready returns the conditions under which this node does its part in the cluster.
	Ready() []Condition
	// Active reports whether this node is serving: it is the active director, and no fault stops it. At most one node
	// is.
	Active() bool
}

// GroupMonitor is a Monitor that reports on groups.
type GroupMonitor interface {
	// ServesGroup reports whether this node serves a group other than DefaultGroup. exists is false if its table has no
	// such group.
	ServesGroup(name string) (serves, exists bool)
}

// A Scope is a part of the metrics.
type Scope string

// The scopes.
const (
	ScopeNode        Scope = "node"        // the node, its kernel and its view of the cluster
	ScopeService     Scope = "service"     // each virtual service
	ScopeDestination Scope = "destination" // each destination
)

// MetricsQuery selects metrics.
type MetricsQuery struct {
	// Scopes are the parts to write. If empty, all are written, except for those of services or destinations if
	// there are too many.
	Scopes []Scope
	// Status is the source of the series that judge the whole cluster; nil: they are left out. The Server sets it.
	Status *Status
	// Services limits the series of services and destinations to those of some services.
	Services ServiceFilter
}

// ServiceFilter selects virtual services. The zero value selects all.
type ServiceFilter struct {
	Key    ipvs.ServiceKey // only this one
	Prefix netip.Prefix    // or all whose address is in this network
}

// Selects reports whether f selects a service.
func (f ServiceFilter) Selects(key ipvs.ServiceKey) bool {
	if f.Prefix.IsValid() {
		return f.Prefix.Contains(key.Addr)
	}
	return f.Key == ipvs.ServiceKey{} || f.Key == key
}

// parseServiceFilter reads the key of a service, a network or an address.
func parseServiceFilter(text string) (f ServiceFilter, err error) {
	if strings.Contains(text, "://") {
		f.Key, err = ipvs.ParseServiceKey(text)
	} else {
		f.Prefix, err = ipvs.ParsePrefix(text)
	}
	return f, err
}

// A Condition is something that a node needs to be ready.
type Condition struct {
	Name   string
	Met    bool
	Reason string // why it is not met
}

const (
	// maxRendered is how many metrics responses are rendered at once. Others wait.
	maxRendered = 2
	// maxUnread limits the metrics responses that clients have not read yet, in compressed bytes. A response is 1.6
	// MB for 20,000 services.
	maxUnread = 64 << 20
	// monitorTimeout is the longest time to write a response to a machine that need not identify itself.
	monitorTimeout = 30 * time.Second
	// listenRetry is the time between attempts to listen on the metrics address.
	listenRetry = time.Second
)

// RunMonitor serves the requests of Monitor, and no others, over plain HTTP at address until ctx ends. It keeps
// trying while it cannot listen there: a director must not stop because of a monitoring problem.
func (s *Server) RunMonitor(ctx context.Context, address netip.AddrPort) error {
	return s.keepServing(ctx, "metrics are", "api.metrics", address, func(l net.Listener) error {
		return s.serve(ctx, l, s.identified(s.monitoring.routes(), identifyNobody), maxConnections, monitorTimeout)
	})
}

// nobody is the caller of a request whose sender need not identify itself.
type nobody struct{}

func (nobody) Author(string) string { return "" }
func (nobody) Grant() access.Grant  { return access.Grant{Role: access.Read} }

func identifyNobody(net.Conn, *http.Request) (Caller, error) { return nobody{}, nil }

// monitoring answers the requests that need no identified caller.
type monitoring struct {
	agent    Node
	rendered chan struct{}       // one element for each metrics response being rendered
	unread   *semaphore.Weighted // bytes of such responses being written
	status   recentStatus
}

func newMonitoring(agent Node) *monitoring {
	return &monitoring{agent: agent, rendered: make(chan struct{}, maxRendered), unread: semaphore.NewWeighted(maxUnread)}
}

// routes returns the routes by method and path. They change nothing.
func (m *monitoring) routes() map[string]route {
	return map[string]route{
		"GET /metrics": {read, m.getMetrics},
		"GET /livez":   {read, m.getLive},
		"GET /readyz":  {read, m.getReady},
		"GET /active":  {read, m.getActive},
	}
}

func (m *monitoring) getMetrics(w http.ResponseWriter, r *http.Request) error {
	query, err := readMetricsQuery(r)
	if err != nil {
		return err
	}
	if len(query.Scopes) == 0 || slices.Contains(query.Scopes, ScopeNode) {
		query.Status = m.status.get(m.agent, statusPatience(r.Header))
	}
	answer, read, err := m.renderMetrics(r.Context(), query)
	if err != nil {
		return err
	}
	defer read()
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		w.Header().Set("Content-Encoding", "gzip")
		_, _ = w.Write(answer) // fails only when the client is gone
		return nil
	}
	text, err := gzip.NewReader(bytes.NewReader(answer))
	if err != nil {
		return err
	}
	_, _ = io.Copy(w, text)
	return nil
}

// renderMetrics returns compressed metrics. The caller must call read when the client has read them.
//
// The metrics are complete before the client gets the first byte, so that a slow client does not delay others.
func (m *monitoring) renderMetrics(ctx context.Context, q MetricsQuery) (answer []byte, read func(), err error) {
	select {
	case m.rendered <- struct{}{}:
		defer func() { <-m.rendered }()
	case <-ctx.Done():
		return nil, nil, fmt.Errorf("wait for other requests for metrics: %w", ctx.Err())
	}
	var compressed bytes.Buffer
	zip, err := gzip.NewWriterLevel(&compressed, gzip.BestSpeed)
	if err != nil {
		return nil, nil, err
	}
	if err := timing.InTurn(ctx, func() error { return errors.Join(m.agent.Metrics(zip, q), zip.Close()) }); err != nil {
		return nil, nil, err
	}
	size := min(int64(compressed.Len()), maxUnread)
	if err := m.unread.Acquire(ctx, size); err != nil {
		return nil, nil, fmt.Errorf("wait until other clients have read their metrics: %w", err)
	}
	return compressed.Bytes(), func() { m.unread.Release(size) }, nil
}

func readMetricsQuery(r *http.Request) (q MetricsQuery, err error) {
	values := r.URL.Query()
	if text := values.Get("scope"); text != "" {
		for name := range strings.SplitSeq(text, ",") {
			if !slices.Contains([]Scope{ScopeNode, ScopeService, ScopeDestination}, Scope(name)) {
				return q, NewProblem(Malformed, fmt.Sprintf("scope %q: want one or more of %s,%s,%s", name, ScopeNode, ScopeService, ScopeDestination))
			}
			q.Scopes = append(q.Scopes, Scope(name))
		}
	}
	if text := values.Get("service"); text != "" {
		if q.Services, err = parseServiceFilter(text); err != nil {
			return q, NewProblem(Malformed, err.Error())
		}
	}
	return q, nil
}

// getLive answers as long as the parts of the agent respond.
func (m *monitoring) getLive(w http.ResponseWriter, _ *http.Request) error {
	m.agent.Ready()
	writeText(w, true, "ok\n")
	return nil
}

// getReady lists the conditions if one is not met, or with the query parameter verbose.
func (m *monitoring) getReady(w http.ResponseWriter, r *http.Request) error {
	ready, list := true, ""
	for _, c := range m.agent.Ready() {
		ready = ready && c.Met
		if c.Met {
			list += "[+] " + c.Name + "\n"
		} else {
			list += "[-] " + c.Name + ": " + c.Reason + "\n"
		}
	}
	if ready && !r.URL.Query().Has("verbose") {
		list = "ok\n"
	}
	writeText(w, ready, list)
	return nil
}

func (m *monitoring) getActive(w http.ResponseWriter, r *http.Request) error {
	var serves, exists bool
	query := r.URL.Query()
	if group := query.Get("group"); !query.Has("group") || group == DefaultGroup {
		serves, exists = m.agent.Active(), true
	} else if agent, ok := m.agent.(GroupMonitor); ok {
		serves, exists = agent.ServesGroup(group)
	}
	if !exists {
		return NewProblem(NotFound, fmt.Sprintf("the table has no group %q", query.Get("group")))
	}
	if serves {
		writeText(w, true, "active\n")
	} else {
		writeText(w, false, "not active\n")
	}
	return nil
}

// writeText responds with status 200 or 503.
func writeText(w http.ResponseWriter, ok bool, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	if !ok {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_, _ = io.WriteString(w, text) // fails only when the client is gone
}
