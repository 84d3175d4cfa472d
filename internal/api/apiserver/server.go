package apiserver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Server serves the API of one agent. It owns the listeners and their connections, and identifies the callers.
type Server struct {
	agent     api.Agent // finds the tokens of callers
	log       *slog.Logger
	listening chan struct{}
	// listenErrors has the error of each listener that keeps trying, by its key.
	listenErrors sync.Map

	resources  *resources
	streams    *streams
	monitoring *monitoring
}

// NewServer returns a server for agent. A nil log discards.
func NewServer(agent api.Agent, log *slog.Logger) *Server {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Server{
		agent: agent, log: log, listening: make(chan struct{}),
		resources: newResources(agent), streams: newStreams(agent), monitoring: newMonitoring(agent),
	}
}

// Listening returns a channel that Run closes when clients can connect to its socket.
func (s *Server) Listening() <-chan struct{} { return s.listening }

// A route is an API operation.
type route struct {
	needs  right
	handle func(http.ResponseWriter, *http.Request) error // answers a request, or returns an error instead
}

// answer handles r for as long as its caller has access. A restore runs to its end, because it may itself replace the
// caller's token.
func (o route) answer(w http.ResponseWriter, r *http.Request) error {
	if r.Pattern == postRestore {
		return o.handle(w, r)
	}
	return whileIdentified(r, func(r *http.Request) error { return o.handle(w, r) })
}

// handler returns the API's routes for callers that identify accepts.
func (s *Server) handler(identify Identify) http.Handler { return s.identified(s.routes(), identify) }

// identified returns routes for callers that identify accepts.
func (s *Server) identified(routes map[string]route, identify Identify) http.Handler {
	mux := s.mux(routes)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _ := r.Context().Value(connKey{}).(net.Conn)
		caller, err := identify(conn, r)
		if err != nil {
			s.fail(w, r.Method+" "+r.URL.Path, err)
			return
		}
		ctx := context.WithValue(r.Context(), callerKey{}, caller)
		ctx = context.WithValue(ctx, identityKey{}, func() error { _, err := identify(conn, r); return err })
		mux.ServeHTTP(w, r.WithContext(ctx))
	})
}

// mux returns a handler for routes by method and path. The request's context carries the caller.
func (s *Server) mux(routes map[string]route) http.Handler {
	mux := http.NewServeMux()
	for pattern, route := range routes {
		lane := timing.NewLane() // those who poll one resource delay no other, and no stream
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			limit, begin := int64(api.MaxRequest), withTimeout
			switch pattern {
			case postPlan, putTable:
				limit = ipvs.MaxDocument
			case postRestore, postRestorePlan:
				limit = api.MaxBackup
			case getStream, postTurn:
				begin = untilShutdown
			}
			r.Body = http.MaxBytesReader(w, identifiedBody{r.Body, r}, limit)
			ctx, cancel, err := begin(r)
			if err == nil {
				defer cancel()
				err = route.needs.check(r)
			}
			if err == nil {
				err = requireQuery(r)
			}
			if err == nil && pattern != getStream { // its parts are read after the header was sent
				ctx = api.OnAlone(ctx, func(director string) { w.Header().Set(api.HeaderAlone, director) })
				ctx = api.OnOutdated(ctx, func() { w.Header().Set(api.HeaderOutdated, "true") })
			}
			if err == nil {
				err = route.answer(w, r.WithContext(lane.With(ctx)))
			}
			if err != nil {
				s.fail(w, pattern, err)
			}
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		s.fail(w, "/", api.NewProblem(api.NotFound, fmt.Sprintf("there is no %s %s; see /v1/openapi.yaml", r.Method, r.URL.Path)))
	})
	return mux
}

// fail answers a request with err.
func (s *Server) fail(w http.ResponseWriter, request string, err error) {
	p := problemOf(err)
	if p.Kind == api.Internal && !errors.Is(err, context.Canceled) { // canceled: the client is gone
		s.log.Warn("request failed", "request", request, "error", err)
	}
	if p.Kind == api.Unauthenticated {
		w.Header().Set("WWW-Authenticate", "Bearer")
		w.Header().Set("Connection", "close") // free the slot of a rejected client
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p) // fails only when the client is gone
}

// routes returns the routes of the API by method and path.
func (s *Server) routes() map[string]route {
	routes := s.monitoring.routes()
	maps.Copy(routes, s.resources.routes())
	routes[getStream] = route{read, s.streams.getStream}
	return routes
}

// withTimeout returns the context of a request, which ends after the time in the query parameter
// "timeout".
func withTimeout(r *http.Request) (context.Context, context.CancelFunc, error) {
	timeout := api.DefaultTimeout
	if text := r.URL.Query().Get("timeout"); text != "" {
		d, err := time.ParseDuration(text)
		if err != nil || d <= 0 || d > api.MaxTimeout {
			return nil, nil, api.NewProblem(api.Malformed, fmt.Sprintf("timeout %q: want a duration like 10s, at most %s", text, api.MaxTimeout))
		}
		timeout = d
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	return ctx, cancel, nil
}

func writeJSON(w http.ResponseWriter, v any) error {
	body, err := json.Marshal(v)
	if err == nil {
		writeEncoded(w, body)
	}
	return err
}

// writeLarge is writeJSON for an answer that grows with the table or the history. It builds and encodes the answer
// in a turn, which ends before the client reads.
func writeLarge(w http.ResponseWriter, r *http.Request, answer func() any) error {
	var body []byte
	err := timing.InTurn(r.Context(), func() (err error) {
		body, err = json.Marshal(answer())
		return err
	})
	if err == nil {
		writeEncoded(w, body)
	}
	return err
}

func writeEncoded(w http.ResponseWriter, body []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(append(body, '\n')) // fails only when the client is gone
}

// orEmpty returns list, or an empty list instead of nil, which JSON would show as null.
func orEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

func boolQuery(r *http.Request, name string) (bool, error) {
	switch v := r.URL.Query().Get(name); v {
	case "", "false":
		return false, nil
	case "true":
		return true, nil
	default:
		return false, api.NewProblem(api.Malformed, fmt.Sprintf("%s %q: want true or false", name, v))
	}
}
