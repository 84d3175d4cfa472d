package apiserver

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// leaderless is an agent whose answers wait for a leader that never comes.
type leaderless struct {
	api.Agent
	writes atomic.Int32
}

func (*leaderless) Table(ctx context.Context, _ bool) (api.TableView, error) {
	<-ctx.Done()
	return api.TableView{}, ctx.Err()
}

func (l *leaderless) Write(ctx context.Context, _ api.Write) (api.WriteResult, error) {
	l.writes.Add(1)
	<-ctx.Done()
	return api.WriteResult{}, ctx.Err()
}

func (*leaderless) HoldTurn() (func(), error) { return func() {}, nil }

func TestRequestsEndWithTheCallersAccess(t *testing.T) {
	const table = `{"services": []}`
	for name, tt := range map[string]struct {
		request, early, late string // the parts of the body before and after the revocation
		answer               api.Kind
		writes               int32
	}{
		"a waiting read":  {request: "GET /v1/table?timeout=10m", answer: api.Unauthenticated},
		"a waiting write": {request: "PUT /v1/table?timeout=10m", early: table, answer: api.Unknown, writes: 1},
		"a turn":          {request: "POST /v1/turn"},
		"a late table":    {request: "PUT /v1/table", late: table, answer: api.Unauthenticated},
		"a late end":      {request: "PUT /v1/table", early: table, late: "\n", answer: api.Unauthenticated},
		"a late backup":   {request: "POST /v1/restore", late: "backup", answer: api.Unauthenticated},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var revoked atomic.Bool
				identify := func(conn net.Conn, r *http.Request) (Caller, error) {
					if revoked.Load() {
						return nil, api.NewProblem(api.Unauthenticated, "the token is unknown or revoked")
					}
					return anyone(conn, r)
				}

				body := io.Reader(strings.NewReader(tt.early))
				rest, send := io.Pipe()
				if tt.late != "" {
					body = io.MultiReader(body, rest)
				}
				method, path, _ := strings.Cut(tt.request, " ")
				agent, response, ended := &leaderless{}, httptest.NewRecorder(), make(chan struct{})
				go func() {
					defer close(ended)
					NewServer(agent, nil).handler(identify).ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), method, path, body))
				}()
				synctest.Wait()

				revoked.Store(true)
				if tt.late != "" {
					_, _ = io.WriteString(send, tt.late)
					send.Close()
				}
				select {
				case <-ended:
				case <-time.After(time.Second):
					t.Fatal("the request outlasts its caller's access")
				}
				if !strings.Contains(response.Body.String(), string(tt.answer)) || agent.writes.Load() != tt.writes {
					t.Errorf("%d writes, and the answer %s", agent.writes.Load(), response.Body)
				}
			})
		})
	}
}
