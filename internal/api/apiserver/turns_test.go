package apiserver

import (
	"context"
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// takeAllTurns returns when no heavy work can begin, until release.
func takeAllTurns() (release func()) {
	taken, released := make(chan struct{}), make(chan struct{})
	for range max(runtime.GOMAXPROCS(0)/2, 1) {
		go func() {
			_ = timing.InTurn(context.Background(), func() error { taken <- struct{}{}; <-released; return nil })
		}()
		<-taken
	}
	return func() { close(released) }
}

// A readsSlowly is a client that calls a function before it reads.
type readsSlowly struct {
	*httptest.ResponseRecorder
	first func()
}

func (r readsSlowly) Write(b []byte) (int, error) { r.first(); return r.ResponseRecorder.Write(b) }

func TestLargeAnswersTakeTurns(t *testing.T) {
	handler := NewServer(newFake(t), nil).handler(identifyNobody)
	gone, cancel := context.WithCancel(t.Context()) // such a client does not wait for a turn
	cancel()
	for path, heavy := range map[string]bool{
		"/v1/table": true, "/v1/services": true, "/v1/status": true, "/v1/vips": true, "/v1/events": true, "/v1/timeline": true, "/v1/outages": true,
		"/v1/history/1": true, "/metrics": true, "/livez": false, "/v1/members": false,
	} {
		release, w := takeAllTurns(), httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequestWithContext(gone, http.MethodGet, path, nil))
		if release(); (w.Code != http.StatusOK) != heavy {
			t.Errorf("%s without a free turn: status %d", path, w.Code)
		}
		slow := readsSlowly{httptest.NewRecorder(), func() { takeAllTurns()() }} // hangs if the client has one
		if handler.ServeHTTP(slow, httptest.NewRequest(http.MethodGet, path, nil)); slow.Code != http.StatusOK {
			t.Errorf("%s: status %d", path, slow.Code)
		}
	}
}
