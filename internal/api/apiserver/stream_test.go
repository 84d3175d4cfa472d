package apiserver

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
)

// live is an agent whose events and status change while streams are open.
type live struct {
	api.Agent
	mu     sync.Mutex
	events []api.Event
	status api.Status
	err    error  // of Services
	looks  int    // at the events
	silent string // node whose events are missing
}

func (l *live) add(node string, number int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events, api.Event{ID: fmt.Sprintf("%s-%d", node, number), Node: node, Kind: "active"})
}

func (l *live) hide(node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.silent = node
}

func (l *live) looked() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.looks
}

func (l *live) Events(_ context.Context, q api.EventQuery) (answer api.Events, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.looks++
	if l.silent != "" {
		answer.Silent = []api.SilentNode{{Node: l.silent}}
	}
	for _, e := range l.events {
		if e.Node != l.silent && api.EventNumber(e.ID) > q.Since.Of(e.Node) && (q.Node == "" || q.Node == e.Node) {
			answer.Events = append(answer.Events, e)
		}
	}
	return answer, nil
}

func (l *live) Status(context.Context) (api.Status, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.status
	if s.Serving != nil {
		s.Serving = &api.Serving{Node: s.Serving.Node, Seconds: time.Now().Unix()}
	}
	return s, nil
}

func (l *live) Services(_ context.Context, q api.ServicesQuery) (api.ServicesReport, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return api.ServicesReport{Node: q.Match}, l.err
}

// streamReader is a client that reads a stream. Its methods are called from several goroutines.
type streamReader struct {
	*httptest.ResponseRecorder
	mu       sync.Mutex
	stuck    bool // the client does not read
	deadline time.Time
}

func (r *streamReader) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stuck {
		time.Sleep(time.Until(r.deadline))
		return 0, os.ErrDeadlineExceeded
	}
	return r.ResponseRecorder.Write(p)
}

func (r *streamReader) SetWriteDeadline(t time.Time) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.deadline = t
	return nil
}

// messages returns the messages that have arrived since the last call: the id, the kind, and the data of events.
func (r *streamReader) messages() (list []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for text := range strings.SplitSeq(r.Body.String(), "\n\n") {
		if text == "" || strings.HasPrefix(text, ":") {
			continue
		}
		head, data, _ := strings.Cut(text, "\ndata: ")
		if strings.HasSuffix(head, "problem") {
			head += " " + data
		}
		list = append(list, strings.ReplaceAll(head, "\n", " "))
	}
	r.Body.Reset()
	return list
}

// open opens a stream. end closes it and waits until the server has noticed.
func open(t *testing.T, s *Server, path, lastID string) (r *streamReader, ended <-chan struct{}, end func()) {
	return openAs(t, s, anyone, path, lastID)
}

func openAs(t *testing.T, s *Server, identify Identify, path, lastID string) (r *streamReader, ended <-chan struct{}, end func()) {
	ctx, cancel := context.WithCancel(t.Context())
	request := httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil)
	if lastID != "" {
		request.Header.Set("Last-Event-ID", lastID)
	}
	r = &streamReader{ResponseRecorder: httptest.NewRecorder()}
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.handler(identify).ServeHTTP(r, request)
	}()
	synctest.Wait()
	return r, done, func() { cancel(); <-done }
}

func expect(t *testing.T, r *streamReader, want ...string) {
	t.Helper()
	synctest.Wait()
	if diff := cmp.Diff(want, r.messages()); diff != "" {
		t.Errorf("messages (-want +got)\n%s", diff)
	}
}

func TestStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := &live{status: api.Status{Serving: &api.Serving{Node: "d1"}}}
		agent.add("d1", 5)
		s := NewServer(agent, nil)
		r, _, end := open(t, s, "/v1/stream?only=event", "")
		expect(t, r, "id: d1-5 event: event")
		// The events of a node that could not be reached arrive after later ones from other nodes.
		agent.add("d2", 9)
		time.Sleep(time.Second)
		expect(t, r, "id: d1-5,d2-9 event: event")
		agent.add("d1", 7)
		time.Sleep(time.Minute)
		expect(t, r, "id: d1-7,d2-9 event: event")
		end()

		agent.add("d2", 10)
		agent.add("d1", 8)
		r, _, end = open(t, s, "/v1/stream?only=event&since=d1-1", "d1-7,d2-9")
		expect(t, r, "id: d1-8,d2-9 event: event", "id: d1-8,d2-10 event: event")
		end()

		agent.hide("d1") // the stream begins while a node cannot be reached
		r, _, end = open(t, s, "/v1/stream?only=event", "")
		expect(t, r, "id: d1-9,d2-9 event: event", "id: d1-9,d2-10 event: event")
		agent.add("d2", 20)
		agent.add("d1", 15)
		time.Sleep(time.Second)
		expect(t, r, "id: d1-9,d2-20 event: event")
		agent.hide("")
		time.Sleep(time.Second)
		expect(t, r, "id: d1-15,d2-20 event: event")
		end()

		r, _, end = open(t, s, "/v1/stream?only=status", "")
		expect(t, r, "event: status")
		time.Sleep(time.Minute)
		expect(t, r) // only the elapsed times in the status have changed
		agent.mu.Lock()
		agent.status.Serving = nil
		agent.mu.Unlock()
		time.Sleep(time.Second)
		expect(t, r, "event: status")
		end()

		r, _, end = open(t, s, "/v1/stream?only=services&match=web", "")
		time.Sleep(3 * time.Second)
		expect(t, r, "event: services", "event: services")
		agent.mu.Lock()
		agent.err = api.NewProblem(api.NoLeader, "x")
		agent.mu.Unlock()
		time.Sleep(2 * time.Second)
		expect(t, r, `event: problem {"type":"no-leader","title":"Service Unavailable","status":503,"detail":"x"}`)
		end()
	})
}

// TestStreamLimits checks that the agent does no work for a client that stops reading, drops that
// client, and limits the number of clients.
func TestStreamLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := &live{}
		s := NewServer(agent, nil)
		r, ended, end := open(t, s, "/v1/stream?only=event", "")
		defer end()
		r.mu.Lock()
		r.stuck = true
		r.mu.Unlock()
		agent.add("d1", 1)
		agent.add("d1", 2)
		began, looks := time.Now(), agent.looked()
		<-ended
		if took, more := time.Since(began), agent.looked()-looks; took > readerTimeout+2*time.Second || more > 1 {
			t.Errorf("the stream of a client that does not read ended after %s and %d looks", took, more)
		}

		for range maxStreams {
			_, _, end := open(t, s, "/v1/stream", "")
			defer end()
		}
		r, ended, _ = open(t, s, "/v1/stream", "")
		<-ended
		if r.Code != http.StatusUnprocessableEntity {
			t.Errorf("one stream too many: %d %s", r.Code, r.Body)
		}
	})
}

// TestStreamOfRevokedToken checks that a stream ends within a second after its caller lost access.
func TestStreamOfRevokedToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		revoked := time.Now().Add(time.Minute)
		identify := func(conn net.Conn, r *http.Request) (Caller, error) {
			if time.Now().Before(revoked) {
				return anyone(conn, r)
			}
			return nil, api.NewProblem(api.Unauthenticated, "the token is unknown or revoked")
		}
		_, ended, end := openAs(t, NewServer(&live{}, nil), identify, "/v1/stream", "")
		defer end()
		<-ended
		if late := time.Since(revoked); late < 0 || late > time.Second {
			t.Errorf("the stream ended %s after the caller lost access", late)
		}
	})
}

// TestStreamOverSocket checks that a stream outlives the limits of other requests, and that the client
// follows it until the server stops.
func TestStreamOverSocket(t *testing.T) {
	agent := &live{}
	agent.add("d1", 5)
	agent.add("d2", 6)
	client, _ := serve(t, agent)
	query := api.EventQuery{Since: api.Position{"d1": 5}}
	var got []string
	err := client.FollowEvents(t.Context(), &query, func(e api.Event) error {
		if got = append(got, e.ID); len(got) == 2 {
			return context.Canceled
		}
		agent.add("d1", 9)
		return nil
	})
	if diff := cmp.Diff([]string{"d2-6", "d1-9"}, got); diff != "" || err != context.Canceled || query.Since.String() != "d1-9,d2-6" {
		t.Errorf("%v, then position %s\n%s", err, query.Since, diff)
	}
	for _, path := range []string{"only=x", "only=event,event", "since=d1", "sort=x"} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/stream?"+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		answer, err := client.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if answer.StatusCode != http.StatusBadRequest {
			t.Errorf("%s: status %d", path, answer.StatusCode)
		}
	}
}

// TestStreamEndsWithServer checks that an open stream does not delay the agent's shutdown.
func TestStreamEndsWithServer(t *testing.T) {
	agent := &live{}
	agent.add("d1", 5)
	path := t.TempDir() + "/api.sock"
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- NewServer(agent, nil).Run(ctx, path) }()
	awaitSocket(t, path)
	err := apiclient.NewClient("unix://"+path).FollowEvents(t.Context(), &api.EventQuery{}, func(api.Event) error { cancel(); return nil })
	if err == nil || !strings.Contains(err.Error(), "ended the connection") {
		t.Errorf("the stream ended with %v", err)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}
