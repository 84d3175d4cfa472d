package apiclient

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestMain(m *testing.M) {
	if socket := os.Getenv("RELAY_TO"); socket != "" {
		relayAndExit(socket)
	}
	goleak.VerifyTestMain(m)
}

// answering returns an agent that answers each request with p, or with an empty object if p is nil.
func answering(p *api.Problem) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if p == nil {
			_, _ = io.WriteString(w, "{}")
			return
		}
		w.WriteHeader(p.Status)
		_ = json.NewEncoder(w).Encode(p)
	})
}

func TestClientWithoutAgent(t *testing.T) {
	client := NewClient("unix://" + filepath.Join(t.TempDir(), "none.sock"))
	_, err := client.Write(t.Context(), api.Write{Changes: []ipvs.Change{{}}})
	if api.KindOf(err) == api.Unknown || !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "is it running?") {
		t.Errorf("got %v, want that nothing was reached", err)
	}
	_, err = NewClient("http://127.0.0.1").Status(t.Context())
	if api.KindOf(err) != api.Malformed {
		t.Errorf("a wrong address gives %v", err)
	}
}

// breaking accepts connections, reads a request and hangs up, n times; afterwards handler responds.
func breaking(t *testing.T, n int, handler http.Handler) (*Client, func() []string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "api.sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var ids []string
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		ids = append(ids, r.Header.Get("Idempotency-Key"))
		broken := len(ids) <= n
		mu.Unlock()
		if broken {
			panic(http.ErrAbortHandler)
		}
		handler.ServeHTTP(w, r)
	})}
	done := make(chan struct{})
	go func() { defer close(done); _ = server.Serve(l) }()
	t.Cleanup(func() { server.Close(); <-done })
	return NewClient("unix://" + path), func() []string { mu.Lock(); defer mu.Unlock(); return ids }
}

func TestClientTriesAgainWithTheSameID(t *testing.T) {
	client, ids := breaking(t, 2, answering(nil))
	if _, err := client.Write(t.Context(), api.Write{Replace: &ipvs.Document{}}); err != nil {
		t.Fatal(err)
	}
	if got := ids(); len(got) != 3 || got[0] == "" || got[0] != got[1] || got[1] != got[2] {
		t.Errorf("ids of the attempts: %q, want three equal ones", got)
	}
}

// TestAnswerAfterSilence: the unanswered attempt may have been carried out.
func TestAnswerAfterSilence(t *testing.T) {
	for kind, want := range map[api.Kind]api.Kind{api.NoLeader: api.Unknown, api.Timeout: api.Unknown, api.Internal: api.Unknown, api.Invalid: api.Invalid, api.Exists: api.Exists} {
		agent := answering(api.NewProblem(kind, "as it is now"))
		client, _ := breaking(t, 1, agent)
		if _, err := client.Write(t.Context(), api.Write{Replace: &ipvs.Document{}}); api.KindOf(err) != want {
			t.Errorf("%s after silence gives %v (%s), want %s", kind, err, api.KindOf(err), want)
		}
		client, _ = breaking(t, 0, agent)
		if _, err := client.Write(t.Context(), api.Write{Replace: &ipvs.Document{}}); api.KindOf(err) != kind {
			t.Errorf("%s at once gives %v (%s)", kind, err, api.KindOf(err))
		}
	}
}

func TestClientWithoutAnyAnswer(t *testing.T) {
	client, ids := breaking(t, 1000, nil)
	if _, err := client.Write(t.Context(), api.Write{Replace: &ipvs.Document{}}); api.KindOf(err) != api.Unknown {
		t.Errorf("a write without an answer gives %v, want an unknown outcome", err)
	}
	tried := len(ids())
	if err := client.Transfer(t.Context(), "d2"); api.KindOf(err) != api.Unknown {
		t.Errorf("a transfer without an answer gives %v, want an unknown outcome", err)
	}
	if got := len(ids()) - tried; got != 1 {
		t.Errorf("what has no id was asked %d times", got)
	}
	if _, err := client.Status(t.Context()); err == nil || api.KindOf(err) == api.Unknown {
		t.Errorf("a read without an answer gives %v", err)
	}
}
