package agent_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// logged is a log whose lines a test can count.
type logged struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logged) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

// ofAPI returns the lines of the API's server. Other parts may write lines when the machine is slow.
func (l *logged) ofAPI() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var own strings.Builder
	for line := range strings.Lines(l.text.String()) {
		if strings.Contains(line, "part=api") {
			own.WriteString(line)
		}
	}
	return own.String()
}

// wrong has one field with a wrong value, in place of %s.
type wrong struct {
	request string // method and path
	body    string
	values  func(*rand.Rand) string // returns a wrong value, as JSON in a body
	names   string                  // the response must contain this word
}

// Kinds of wrong values.
func noWord(r *rand.Rand) string { // for anything with a syntax
	b := []byte{'!'}
	for range r.IntN(12) {
		b = append(b, byte(' '+r.IntN(95)))
	}
	return string(b)
}

func quoted(values func(*rand.Rand) string) func(*rand.Rand) string {
	return func(r *rand.Rand) string {
		text, _ := json.Marshal(values(r))
		return string(text)
	}
}

func noText(r *rand.Rand) string {
	return []string{fmt.Sprint(r.Int64()), "true", "[1]", `{"a":1}`, "-0.5"}[r.IntN(5)]
}

func noFlag(r *rand.Rand) string {
	return []string{fmt.Sprint(r.IntN(3)), `"true"`, "[true]", "{}"}[r.IntN(4)]
}

func noNumber(r *rand.Rand) string {
	return []string{fmt.Sprint(-1 - r.IntN(1e9)), "1.5", `"x"`, "[]", "true", "1e30", "99999999999999999999"}[r.IntN(7)]
}

var wrongs = []wrong{
	{"GET /v1/table?stale=%s", "", noWord, "stale"},
	{"GET /v1/status?timeout=%s", "", noWord, "timeout"},
	{"GET /v1/service?key=%s", "", noWord, "key"},
	{"GET /v1/events?limit=%s", "", noWord, "limit"},
	{"GET /v1/health?service=%s", "", noWord, "service"},
	{"GET /v1/history/%s", "", noWord, "revision"},
	{"GET /metrics?scope=%s", "", noWord, "scope"},
	{"GET /v1/drains/connections?address=%s", "", noWord, "address"},
	{"DELETE /v1/drains?address=10.9.0.1&port=%s", "", noWord, "port"},
	{"DELETE /v1/drains?address=10.9.0.1&service=%s", "", noWord, "service"},
	{"PUT /v1/table?allow_deletes=%s", `{"services":[]}`, noWord, "allow_deletes"},
	{"PUT /v1/table?wait=%s", `{"services":[]}`, noWord, "wait"},
	{"PUT /v1/table?confirm=%s", `{"services":[]}`, noWord, "confirm"},
	{"PUT /v1/table?only=%s", `{"services":[]}`, noWord, "only"},
	{"PUT /v1/table", `{"services":%s}`, noText, "services"},
	{"PUT /v1/table", `{"services":[],"sync":{"id":%s}}`, noNumber, "id"},
	{"PUT /v1/table", `{"services":[],"timeouts":{"tcp":%s}}`, quoted(noWord), "duration"},
	{"PUT /v1/table", `{"services":[{"service":"tcp://10.9.0.1:80","scheduler":%s}]}`, noText, "scheduler"},
	{"PUT /v1/table", `{"services":[{"service":"tcp://10.9.0.1:80","scheduler":%s}]}`, quoted(noWord), "scheduler"},
	{"PUT /v1/table", `{"services":[{"service":%s,"scheduler":"rr"}]}`, quoted(noWord), "service"},
	{"PUT /v1/table", `{"services":[{"service":"tcp://10.9.0.1:80","scheduler":"rr","destinations":[{"address":%s}]}]}`, quoted(noWord), "services[0].destinations[0]"},
	{"PUT /v1/table", `{"services":[{"service":"tcp://10.9.0.1:80","scheduler":"rr","destinations":[{"address":"10.9.0.2:80","weight":%s}]}]}`, noNumber, "weight"},
	{"POST /v1/changes", `{"if_revision":%s,"changes":[{"op":"delete-service","key":"fwmark://1"}]}`, noNumber, "if_revision"},
	{"POST /v1/changes", `{"changes":[{"op":%s,"key":"fwmark://1"}]}`, quoted(noWord), "op"},
	{"POST /v1/changes", `{"changes":[{"op":"delete-service","key":%s}]}`, quoted(noWord), "service"},
	{"POST /v1/history/%s/rollback", "{}", noWord, "revision"},
	{"POST /v1/history/%s/confirm", "", noWord, "revision"},
	{"PATCH /v1/members/dev", `{"drained":%s}`, noFlag, "drained"},
	{"PATCH /v1/members/dev", `{"preference":%s}`, noNumber, "preference"},
	{"DELETE /v1/members/%s", "", noWord, "member"},
	{"POST /v1/transfer?to=%s", "", noWord, "member"},
	{"POST /v1/drains", `{"address":%s}`, quoted(noWord), "address"},
	{"POST /v1/drains", `{"address":"10.9.0.1","port":%s}`, noNumber, "port"},
	{"POST /v1/drains", `{"address":"10.9.0.1","reason":%s}`, noText, "reason"},
	{"POST /v1/probe", `{"check":"tcp","address":%s}`, quoted(noWord), "address"},
	{"POST /v1/tokens", `{"name":%s,"role":"read","addresses":["d1:1"]}`, quoted(noWord), "name"},
	{"POST /v1/tokens", `{"name":"x","role":%s,"addresses":["d1:1"]}`, quoted(noWord), "role"},
	{"POST /v1/tokens", `{"name":"x","role":"read","addresses":[%s]}`, quoted(noWord), "addresses"},
	{"POST /v1/tokens", `{"name":"x","role":"operator","only":[%s],"addresses":["d1:1"]}`, quoted(noWord), "not ADDRESS"},
	{"DELETE /v1/tokens/%s", "", noWord, "token"},
}

// TestWrongRequests makes 10,000 requests with an invalid field. Each must be refused with the field's name, and
// none may leave a trace in the log.
func TestWrongRequests(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	cfg := configs.Dev(t.TempDir())
	log := &logged{}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- agent.Run(ctx, cfg, agent.Options{Kernel: memkernel.New(), Logger: slog.New(slog.NewTextHandler(log, nil))})
	}()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	await(t, "the agent", func(ctx context.Context) error {
		client := apiclient.NewClient("unix://" + cfg.API.Socket)
		if _, err := client.CreateToken(ctx, api.NewToken{Name: "first", Role: access.Read, Addresses: []string{"d1:1"}}); err != nil && api.KindOf(err) != api.Exists { // raises the level
			return err
		}
		status, err := client.Status(ctx)
		if err == nil && status.Serving == nil {
			err = fmt.Errorf("%+v", status)
		}
		return err
	})
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", cfg.API.Socket)
	}}
	defer transport.CloseIdleConnections()
	client := http.Client{Transport: transport}
	before := log.ofAPI()
	random := rand.New(rand.NewPCG(1, 2))
	failed := 0
	for i := range 10_000 {
		w := wrongs[i%len(wrongs)]
		value := w.values(random)
		method, path, _ := strings.Cut(w.request, " ")
		escaped := url.PathEscape(value)
		if strings.Contains(path, "?") {
			escaped = url.QueryEscape(value)
		}
		path = strings.ReplaceAll(path, "%s", escaped)
		body := strings.ReplaceAll(w.body, "%s", value)
		r, err := http.NewRequestWithContext(t.Context(), method, "http://agent"+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		response, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		answer, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		if response.StatusCode < 400 || response.StatusCode > 499 || !strings.Contains(string(answer), w.names) {
			t.Errorf("%s %s %s: status %d, %s; want %q in it", method, path, body, response.StatusCode, answer, w.names)
			if failed++; failed == 20 {
				t.FailNow()
			}
		}
	}
	if after := log.ofAPI(); after != before {
		t.Errorf("wrong requests are logged:\n%s", strings.TrimPrefix(after, before))
	}
}
