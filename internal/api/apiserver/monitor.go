package apiserver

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

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// parseServiceFilter reads the key of a service, a network or an address.
func parseServiceFilter(text string) (f api.ServiceFilter, err error) {
	if strings.Contains(text, "://") {
		f.Key, err = ipvs.ParseServiceKey(text)
	} else {
		f.Prefix, err = ipvs.ParsePrefix(text)
	}
	return f, err
}

const (
	// maxRendered is how many metrics responses are rendered at once. Others wait.
	maxRendered = 2
	// maxUnread limits the metrics responses that clients have not read yet, in compressed bytes. A response is 1.6
	// MB for 20,000 services.
	maxUnread = 64 << 20
	// monitorTimeout is the longest time to write a response to a machine that need not identify itself.
	monitorTimeout = 30 * time.Second
	// listenRetry is the time between attempts to listen.
	listenRetry = time.Second
)

// RunMonitor serves the metrics and the probes, and nothing else, over plain HTTP at address until ctx ends. It keeps
// trying while it cannot listen there: a director must not stop because of a monitoring problem.
func (s *Server) RunMonitor(ctx context.Context, address netip.AddrPort) error {
	return s.keepServing(ctx, "metrics are", "api.metrics", listenTCP(address), func(l net.Listener) error {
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
	agent    api.Agent
	rendered chan struct{}       // one element for each metrics response being rendered
	unread   *semaphore.Weighted // bytes of such responses being written
	status   recentStatus
}

func newMonitoring(agent api.Agent) *monitoring {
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
	if len(query.Scopes) == 0 || slices.Contains(query.Scopes, api.ScopeNode) {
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
func (m *monitoring) renderMetrics(ctx context.Context, q api.MetricsQuery) (answer []byte, read func(), err error) {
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

func readMetricsQuery(r *http.Request) (q api.MetricsQuery, err error) {
	values := r.URL.Query()
	if text := values.Get("scope"); text != "" {
		for name := range strings.SplitSeq(text, ",") {
			if !slices.Contains([]api.Scope{api.ScopeNode, api.ScopeService, api.ScopeDestination}, api.Scope(name)) {
				return q, api.NewProblem(api.Malformed, fmt.Sprintf("scope %q: want one or more of %s,%s,%s", name, api.ScopeNode, api.ScopeService, api.ScopeDestination))
			}
			q.Scopes = append(q.Scopes, api.Scope(name))
		}
	}
	if text := values.Get("service"); text != "" {
		if q.Services, err = parseServiceFilter(text); err != nil {
			return q, api.NewProblem(api.Malformed, err.Error())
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
	if group := query.Get("group"); !query.Has("group") || group == api.DefaultGroup {
		serves, exists = m.agent.Active(), true
	} else {
		serves, exists = m.agent.ServesGroup(group)
	}
	if !exists {
		return api.NewProblem(api.NotFound, fmt.Sprintf("the table has no group %q", query.Get("group")))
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
