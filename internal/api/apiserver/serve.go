package apiserver

import (
	"bytes"
	"context"
	"log"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
)

const (
	maxConnections = 256 // per listener
	headerTimeout  = 5 * time.Second
	readTimeout    = 30 * time.Second
	writeTimeout   = api.MaxTimeout + time.Minute
	drainTimeout   = 3 * time.Second // for requests in flight when the server stops
)

// A Caller is the identified sender of a request.
type Caller interface {
	// Author returns the name to record with a change that the caller makes. claimed is the
	// name that the request gives, "" for none; the caller need not be entitled to use it.
	Author(claimed string) string
	// Grant returns what the caller may do.
	Grant() access.Grant
}

// Identify returns the caller of a request that arrived on conn. The server calls it before it does anything else
// with the request, and from many goroutines at once. An error refuses the request; the client gets the error as a
// Problem.
type Identify func(conn net.Conn, r *http.Request) (Caller, error)

type (
	connKey     struct{}
	callerKey   struct{}
	identityKey struct{} // a func() error, which identifies the caller again
	shutdownKey struct{}
)

func callerOf(r *http.Request) Caller { return r.Context().Value(callerKey{}).(Caller) }

// author returns the name to record with a change that r makes. claimed is the name in r.
func author(r *http.Request, claimed string) string { return callerOf(r).Author(claimed) }

// Serve serves the API on l until ctx ends, and closes l. Requests in flight then have 3 seconds
// to finish. Serve returns nil when ctx ends, and an error when l fails. A Server can serve
// several listeners at once. Each has at most 256 open connections; more clients wait in the
// kernel's queue.
func (s *Server) Serve(ctx context.Context, l net.Listener, identify Identify) error {
	return s.serve(ctx, l, s.handler(identify), maxConnections, writeTimeout)
}

// serve is Serve for any handler, with a connection limit. timeout limits how long a client may take to read a
// response.
func (s *Server) serve(ctx context.Context, l net.Listener, handler http.Handler, connections int, timeout time.Duration) error {
	limited := &limitedListener{Listener: l, slots: make(chan struct{}, connections), closed: make(chan struct{})}
	server := &http.Server{
		Handler: handler, ReadHeaderTimeout: headerTimeout, ReadTimeout: readTimeout, WriteTimeout: timeout,
		IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10,
		ConnContext: func(conns context.Context, conn net.Conn) context.Context {
			return context.WithValue(context.WithValue(conns, connKey{}, conn), shutdownKey{}, ctx)
		},
		ConnState: limited.connState,
		ErrorLog:  log.New(errorLog{s.log}, "", 0),
	}
	stopped := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(stopped)
		drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
		defer cancel()
		if server.Shutdown(drain) != nil {
			server.Close()
		}
	})
	err := server.Serve(limited)
	if stop() {
		server.Close()
		return err
	}
	<-stopped
	return nil
}

// errorLog logs the errors of an HTTP server. Those that any client can cause are logged at debug level.
type errorLog struct{ log *slog.Logger }

func (e errorLog) Write(line []byte) (int, error) {
	level := slog.LevelWarn
	if bytes.HasPrefix(line, []byte("http: TLS handshake error")) || bytes.HasPrefix(line, []byte("http2: ")) {
		level = slog.LevelDebug
	}
	e.log.Log(context.Background(), level, string(bytes.TrimSpace(line)))
	return len(line), nil
}

// limitedListener accepts a connection only while there is a free slot.
type limitedListener struct {
	net.Listener
	slots  chan struct{} // one element for each open connection
	closed chan struct{}
}

// Accept implements net.Listener.
func (l *limitedListener) Accept() (net.Conn, error) {
	select {
	case l.slots <- struct{}{}:
	case <-l.closed:
		return nil, net.ErrClosed
	}
	conn, err := l.Listener.Accept()
	if err != nil {
		<-l.slots
	}
	return conn, err
}

// Close implements net.Listener. The HTTP server calls it once.
func (l *limitedListener) Close() error {
	close(l.closed)
	return l.Listener.Close()
}

// connState frees the slot of a connection that is closed.
func (l *limitedListener) connState(_ net.Conn, state http.ConnState) {
	if state == http.StateClosed || state == http.StateHijacked {
		<-l.slots
	}
}
