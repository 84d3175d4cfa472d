package apiserver

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func (f *fake) Metrics(w io.Writer, q api.MetricsQuery) error {
	_, err := fmt.Fprintln(w, "scopes", q.Scopes, q.Services.Key, q.Services.Prefix)
	return errors.Join(err, f.err)
}

func (f *fake) Ready() []api.Condition {
	return []api.Condition{{Name: "first", Met: true}, {Name: "second", Met: f.err == nil, Reason: "why"}}
}

func (f *fake) Active() bool { return f.err == nil }

func TestMonitorRoutes(t *testing.T) {
	none := fmt.Sprint(ipvs.ServiceKey{}, netip.Prefix{})
	for _, tt := range []struct {
		request string
		err     error // of the agent
		status  int
		body    string
	}{
		{"GET /metrics", nil, 200, "scopes [] " + none + "\n"},
		{"GET /metrics", io.EOF, 500, ""},
		{"GET /metrics?scope=node,service", nil, 200, "scopes [node service] " + none + "\n"},
		{"GET /metrics?scope=node,x", nil, 400, ""},
		{"GET /metrics?service=tcp://10.9.0.1:80", nil, 200, "scopes [] tcp://10.9.0.1:80 invalid Prefix\n"},
		{"GET /metrics?service=10.9.0.64/26", nil, 200, fmt.Sprintf("scopes [] %v 10.9.0.64/26\n", ipvs.ServiceKey{})},
		{"GET /metrics?service=web", nil, 400, ""},
		{"GET /livez", nil, 200, "ok\n"},
		{"GET /livez", io.EOF, 200, "ok\n"},
		{"GET /readyz", nil, 200, "ok\n"},
		{"GET /readyz?verbose", nil, 200, "[+] first\n[+] second\n"},
		{"GET /readyz", io.EOF, 503, "[+] first\n[-] second: why\n"},
		{"GET /active", nil, 200, "active\n"},
		{"GET /active", io.EOF, 503, "not active\n"},
		{"POST /active", nil, 404, ""},
		{"GET /v1/status", nil, 404, ""},
		{"POST /v1/reconcile", nil, 404, ""},
	} {
		agent := newFake(t)
		agent.err = tt.err
		s := NewServer(agent, nil)
		method, path, _ := strings.Cut(tt.request, " ")
		w := httptest.NewRecorder()
		s.identified(s.monitoring.routes(), identifyNobody).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, path, nil))
		if w.Code != tt.status || tt.body != "" && w.Body.String() != tt.body {
			t.Errorf("%s, error %v: status %d, %q; want %d, %q", tt.request, tt.err, w.Code, w.Body, tt.status, tt.body)
		}
	}
}

func TestServiceFilter(t *testing.T) {
	web, mark := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80")), ipvs.ServiceMarked(ipvs.IPv4, 7)
	for text, want := range map[string]bool{
		"10.9.0.64/26": true, "10.9.0.100": true, "tcp://10.9.0.100:80": true,
		"10.9.0.0/26": false, "tcp://10.9.0.100:443": false, "fwmark://7": false,
	} {
		f, err := parseServiceFilter(text)
		if err != nil || f.Selects(web) != want || f.Selects(mark) != (text == "fwmark://7") {
			t.Errorf("%s: %+v, %v", text, f, err)
		}
	}
	if f := (api.ServiceFilter{}); !f.Selects(web) || !f.Selects(mark) {
		t.Error("the zero filter does not select all services")
	}
}

// largeMetrics is an agent with metrics that exceed the kernel's buffers for a connection.
type largeMetrics struct {
	*fake
	text []byte
}

func (l largeMetrics) Metrics(w io.Writer, _ api.MetricsQuery) error {
	_, err := w.Write(l.text)
	return err
}

// TestSlowReaders checks that clients that do not read their metrics delay no other client, and that the memory for
// them is bounded.
func TestSlowReaders(t *testing.T) {
	agent := largeMetrics{newFake(t), make([]byte, 1<<20)}
	rand.Read(agent.text) // cannot be compressed
	s := NewServer(agent, nil)
	server := httptest.NewUnstartedServer(s.identified(s.monitoring.routes(), identifyNobody))
	server.Config.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		if err := conn.(*net.TCPConn).SetWriteBuffer(4096); err != nil {
			t.Error(err)
		}
		return ctx
	}
	server.Start()
	defer server.Close()
	for range maxRendered {
		conn, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if err := conn.(*net.TCPConn).SetReadBuffer(4096); err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(conn, "GET /metrics HTTP/1.1\r\nHost: agent\r\n\r\n")
		if _, err := conn.Read(make([]byte, 1)); err != nil { // now the response is being written
			t.Fatal(err)
		}
	}
	get := func(path string) (status int, size int64) {
		response, err := server.Client().Get(server.URL + path)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		size, _ = io.Copy(io.Discard, response.Body)
		return response.StatusCode, size
	}
	if status, size := get("/metrics"); status != http.StatusOK || size != int64(len(agent.text)) {
		t.Errorf("with slow readers connected: status %d, %d bytes", status, size)
	}
	for s.monitoring.unread.TryAcquire(64 << 10) { // use up the limit on unread bytes, as slow clients would
	}
	if status, _ := get("/metrics?timeout=10ms"); status != http.StatusGatewayTimeout {
		t.Errorf("with too many unread bytes: status %d", status)
	}
}

// logged is a writer that delivers each log line on a channel.
type logged chan string

func (l logged) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

// TestRunMonitor serves at an address that another program is initially using.
func TestRunMonitor(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address, log := netip.MustParseAddrPort(other.Addr().String()), make(logged, 10)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- NewServer(newFake(t), slog.New(slog.NewTextHandler(log, nil))).RunMonitor(ctx, address)
	}()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	if line := <-log; !strings.Contains(line, "address already in use") {
		t.Errorf("log: %s", line)
	}
	other.Close()
	if line := <-log; !strings.Contains(line, "metrics are served") {
		t.Errorf("log: %s", line)
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // accepts gzip
	response, err := client.Get("http://" + address.String() + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); !strings.HasPrefix(string(body), "scopes []") || !response.Uncompressed {
		t.Errorf("%q, error %v, compressed: %t", body, err, response.Uncompressed)
	}
}
