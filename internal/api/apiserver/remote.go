package apiserver

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/web"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
)

// maxWaiting is how many connections may be open without having sent a valid token.
const maxWaiting = 128

// RunRemote serves the API to callers with a token, and the files of the web page to anybody, over TLS at address,
// until ctx ends. It keeps trying while it cannot listen there. Clients without a valid token cannot keep others out:
// when there are many, the oldest connection is closed to make room for the next.
func (s *Server) RunRemote(ctx context.Context, address netip.AddrPort, config *tls.Config) error {
	config = config.Clone()
	config.NextProtos = []string{"h2", "http/1.1"}
	return s.keepServing(ctx, "the API is", "api.listen", listenTCP(address), func(l net.Listener) error {
		return s.serve(ctx, tls.NewListener(&lobby{Listener: l}, config), web.WithPage(s.handler(s.identifyToken)), maxConnections, writeTimeout)
	})
}

func listenTCP(address netip.AddrPort) func() (net.Listener, error) {
	return func() (net.Listener, error) { return net.Listen("tcp", address.String()) }
}

// keepServing calls serve with the result of listen, until ctx ends. It retries while it cannot listen, because a director
// must not stop for that. what is for the log, such as "metrics are", and key is that of the configuration.
func (s *Server) keepServing(ctx context.Context, what, key string, listen func() (net.Listener, error), serve func(net.Listener) error) error {
	retry := time.NewTicker(listenRetry)
	defer retry.Stop()
	for failing := false; ctx.Err() == nil; {
		l, err := listen()
		if err == nil {
			s.log.Info(what+" served", "address", l.Addr())
			s.listenErrors.Delete(key)
			failing = false
			err = serve(l)
		}

		if err != nil {
			s.listenErrors.Store(key, err)
		}
		if err != nil && !failing {
			s.log.Warn(what+" not served ("+key+"); trying again", "error", err)
			failing = true
		}

		select {
		case <-ctx.Done():
		case <-retry.C:
		}
	}
	return nil
}

// ListenErrors returns why listeners do not listen at present, by their keys in the configuration. The map is the caller's.
func (s *Server) ListenErrors() map[string]error {
	found := map[string]error{}
	for key, err := range s.listenErrors.Range {
		found[key.(string)] = err.(error)
	}
	return found
}

// token is a caller with a valid token.
type token access.Token

// Author returns the name of the token. No other name can be verified.
func (t token) Author(string) string { return "token " + t.Name }

// Grant returns the rights of the token.
func (t token) Grant() access.Grant { return access.Token(t).Grant() }

// identifyToken finds the token in a request.
func (s *Server) identifyToken(conn net.Conn, r *http.Request) (Caller, error) {
	text, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if text == "" {
		return nil, api.NewProblem(api.Unauthenticated, "the request has no token; send the header Authorization: Bearer TOKEN")
	}
	credential, err := access.ParseCredential(text)
	if err != nil {
		return nil, api.NewProblem(api.Unauthenticated, err.Error())
	}
	known := s.agent.KnowsTokens() // first, because it only ever becomes true
	t, found := s.agent.FindToken(credential)
	switch {
	case !found && !known:
		return nil, api.NewProblem(api.NoLeader, "this node has just started, or has an old table, and cannot check tokens until it has heard from a leader; try again, or use another node")
	case !found:
		return nil, api.NewProblem(api.Unauthenticated, "the token is unknown or revoked")
	case t.SecretGone:
		return nil, api.NewProblem(api.Unauthenticated, "token "+t.Name+" belongs to a secret that the cluster does not have; create a new token")
	case t.Expired(time.Now()):
		return nil, api.NewProblem(api.Unauthenticated, "token "+t.Name+" has expired")
	}
	if secure, ok := conn.(*tls.Conn); ok {
		if v, ok := secure.NetConn().(*visitor); ok {
			v.lobby.leave(v)
		}
	}
	return token(t.Token), nil
}

// lobby is a listener that tracks which of its connections have not presented a valid token yet.
type lobby struct {
	net.Listener
	mu      sync.Mutex
	waiting []*visitor // oldest first
}

type visitor struct {
	net.Conn
	lobby *lobby
}

// Accept implements net.Listener.
func (l *lobby) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	v := &visitor{conn, l}
	l.mu.Lock()
	l.waiting = append(l.waiting, v)
	var oldest *visitor
	if len(l.waiting) > maxWaiting {
		oldest = l.waiting[0]
	}
	l.mu.Unlock()
	if oldest != nil {
		oldest.Close()
	}
	return v, nil
}

// Close implements net.Conn.
func (v *visitor) Close() error {
	v.lobby.leave(v)
	return v.Conn.Close()
}

// leave removes v from the waiting list.
func (l *lobby) leave(v *visitor) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.waiting, v); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	}
}
