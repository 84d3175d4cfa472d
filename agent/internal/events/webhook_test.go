package events

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/api"
)

// TestWebhook checks that a URL gets each event in order, including those that it could not accept at first and
// those from the previous run, and none twice.
func TestWebhook(t *testing.T) {
	got, refuse := make(chan string), make(chan int, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case status := <-refuse:
			w.WriteHeader(status)
			return
		default:
		}
		var e api.Event
		if err := json.NewDecoder(r.Body).Decode(&e); err != nil || r.Method != http.MethodPost {
			t.Errorf("%s: %v", r.Method, err)
		}
		got <- e.Cause
	}))
	defer server.Close()
	dir := t.TempDir()
	e := &Log{node: "d1", log: slog.New(slog.DiscardHandler)}
	start := func(from int) (stop func()) {
		e.former = from
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan error, 1)
		go func() { done <- NewWebhook(server.URL, dir, e).Run(ctx) }()
		return func() {
			cancel()
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	}
	add := func(numbers ...int) {
		for _, n := range numbers {
			e.Add(api.Event{Kind: Active, Cause: fmt.Sprint(n)})
		}
	}
	expect := func(numbers ...int) {
		t.Helper()
		for _, n := range numbers {
			if cause := <-got; cause != fmt.Sprint(n) {
				t.Errorf("event %s, want %d", cause, n)
			}
		}
	}
	add(1)
	stop := start(1) // 1 is from a run before the URL was configured
	add(2, 3)
	expect(2, 3)
	refuse <- http.StatusServiceUnavailable
	add(4, 5)
	expect(4, 5)
	refuse <- http.StatusBadRequest
	add(6, 7)
	expect(7)
	stop()
	add(8)
	stop = start(8)
	add(9)
	expect(8, 9)
	stop()
}
