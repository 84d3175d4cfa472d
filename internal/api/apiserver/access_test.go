package apiserver

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// shop is a part of the table of fake, which has services at 10.9.0.1.
var shop = ipvs.Scope{{Prefix: netip.MustParsePrefix("10.9.0.64/26")}}

// callers are the tokens of the tests, by name.
var callers = map[string]access.Token{
	"read":  {Role: access.Read},
	"shop":  {Role: access.Operator, Only: shop},
	"anna":  {Role: access.Operator},
	"admin": {Role: access.Admin},
	"old":   {Role: access.Admin, Expires: time.Unix(1e9, 0)},
}

// remote serves agent to callers with tokens. It returns the credential of each caller.
func remote(t *testing.T, s *Server, agent *fake) map[string]access.Credential {
	t.Helper()
	shared, err := secret.Parse([]byte(strings.Repeat("x", secret.MinLength)))
	if err != nil {
		t.Fatal(err)
	}
	config, authority, err := shared.API("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	address := freePort(t)
	run(t, func(ctx context.Context) error { return s.RunRemote(ctx, address, config) })
	awaitPort(t, address)
	credentials := map[string]access.Credential{}
	agent.tokens = map[access.Secret]access.Token{}
	for name, token := range callers {
		token.Name = name
		c := access.Credential{Secret: access.NewSecret(), Authority: authority, Addresses: []string{address.String()}}
		credentials[name], agent.tokens[c.Secret] = c, token
	}
	return credentials
}

// run runs serve until the test ends.
func run(t *testing.T, serve func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- serve(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("the server ended with %v", err)
		}
	})
}

func freePort(t *testing.T) netip.AddrPort {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr).AddrPort()
}

func awaitPort(t *testing.T, address netip.AddrPort) {
	t.Helper()
	for deadline := time.Now().Add(10 * time.Second); ; {
		conn, err := net.Dial("tcp", address.String())
		if err == nil {
			conn.Close()
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("nobody listens: %v", err)
		}
		time.Sleep(time.Millisecond) // between polls
	}
}

// TestEveryRouteNeedsItsRole makes every request with every role, over every listener. A route that is not in this
// list must be read-only.
func TestEveryRouteNeedsItsRole(t *testing.T) {
	needs := map[string]string{
		"PUT /v1/table":                        "shop",
		"POST /v1/plan":                        "shop",
		"POST /v1/changes":                     "shop",
		"POST /v1/history/{revision}/rollback": "shop",
		"POST /v1/history/{revision}/confirm":  "shop",
		"POST /v1/drains":                      "shop",
		"DELETE /v1/drains":                    "shop",
		"POST /v1/probe":                       "anna",
		"PATCH /v1/members/{node}":             "anna",
		"POST /v1/transfer":                    "anna",
		"POST /v1/groups/{group}/transfer":     "anna",
		"POST /v1/turn":                        "anna",
		"POST /v1/forget":                      "anna",
		"POST /v1/reload":                      "anna",
		"POST /v1/hooks/run":                   "anna",
		"POST /v1/reconcile":                   "anna",
		"DELETE /v1/members/{node}":            "admin",
		"POST /v1/recover":                     "admin",
		"POST /v1/recover/plan":                "admin",
		"POST /v1/members/{node}/repair":       "admin",
		"POST /v1/members/{node}/replace":      "admin",
		"GET /v1/backup":                       "admin",
		"POST /v1/restore":                     "admin",
		"POST /v1/restore/plan":                "admin",
		"GET /v1/tokens":                       "admin",
		"POST /v1/tokens":                      "admin",
		"DELETE /v1/tokens/{name}":             "admin",
	}
	rank := map[string]int{"read": 1, "shop": 2, "anna": 3, "admin": 4}

	agent := newFake(t)
	s := NewServer(agent, nil)
	dir, metrics := t.TempDir(), freePort(t)
	credentials := remote(t, s, agent)
	run(t, func(ctx context.Context) error { return s.Run(ctx, filepath.Join(dir, "api.sock")) })
	run(t, func(ctx context.Context) error { return s.RunRead(ctx, api.ReadSocket(filepath.Join(dir, "api.sock"))) })
	run(t, func(ctx context.Context) error { return s.RunMonitor(ctx, metrics) })
	awaitSocket(t, filepath.Join(dir, "api.sock"))
	awaitSocket(t, filepath.Join(dir, "read.sock"))
	awaitPort(t, metrics)
	type listener struct {
		name, role string
		client     *apiclient.Client
	}
	listeners := []listener{
		{"api.sock", "admin", apiclient.NewClient("unix://" + dir + "/api.sock")},
		{"read.sock", "read", apiclient.NewClient("unix://" + dir + "/read.sock")},
	}
	for role := range rank {
		client := apiclient.NewTokenClient(credentials[role])
		defer client.Close()
		listeners = append(listeners, listener{"TLS", role, client})
	}
	for pattern := range s.routes() {
		method, path, _ := strings.Cut(pattern, " ")
		path = strings.NewReplacer("{revision}", "x", "{node}", "x", "{name}", "x").Replace(path)
		if pattern == getStream {
			path += "?sort=x" // is refused, so that the response ends
		}
		need := needs[pattern]
		if need == "" {
			need = "read"
			if method != http.MethodGet {
				t.Errorf("%s: this test does not know who may make this request", pattern)
			}
		}
		for _, l := range listeners {
			status, body := request(t, l.client, method, path)
			want := rank[l.role] >= rank[need]
			if (status != http.StatusForbidden) != want || status == http.StatusUnauthorized {
				t.Errorf("%s as %s over %s: status %d, %s; allowed should be %t", pattern, l.role, l.name, status, body, want)
			}
		}
		status, _ := request(t, &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", metrics.String())
		}}, method, path)
		if _, monitor := s.monitoring.routes()[pattern]; (status == http.StatusNotFound) == monitor {
			t.Errorf("%s over api.metrics: status %d", pattern, status)
		}
	}
}

// request makes a request without a body.
func request(t *testing.T, c http.RoundTripper, method, path string) (status int, body string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://agent"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := c.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(data)
}

func TestRefusalsNameTheCaller(t *testing.T) {
	agent := newFake(t)
	credentials := remote(t, NewServer(agent, nil), agent)
	client := func(name string) *apiclient.Client {
		c := apiclient.NewTokenClient(credentials[name])
		t.Cleanup(c.Close)
		return c
	}
	web := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.1:80"))
	write := api.Write{Changes: []ipvs.Change{{Op: ipvs.DeleteService, Key: web}}}
	wide := write
	wide.Only = ipvs.Scope{{Prefix: netip.MustParsePrefix("10.9.0.0/24")}}
	narrow := write
	narrow.Only = ipvs.Scope{{Prefix: netip.MustParsePrefix("10.9.0.64/32")}}
	outside := api.NewProblem(api.Forbidden, "may not change tcp://10.9.0.1:80")
	for _, tt := range []struct {
		name, caller string
		err          error // of the agent
		do           func(*apiclient.Client) error
		kind         api.Kind
		detail       string
	}{
		{"no role", "read", nil, func(c *apiclient.Client) error { return c.Transfer(t.Context(), "") }, api.Forbidden, "token read (read) may not do that: it needs the role operator for the whole cluster"},
		{"the cluster", "shop", nil, func(c *apiclient.Client) error { return c.Transfer(t.Context(), "") }, api.Forbidden, "token shop (operator, only 10.9.0.64/26) may not do that: it needs the role operator for the whole cluster"},
		{"another service", "shop", outside, func(c *apiclient.Client) error { _, err := c.Write(t.Context(), write); return err }, api.Forbidden, "token shop (operator, only 10.9.0.64/26) may not change tcp://10.9.0.1:80"},
		{"too wide", "shop", nil, func(c *apiclient.Client) error { _, err := c.Write(t.Context(), wide); return err }, api.Forbidden, "token shop (operator, only 10.9.0.64/26) may not change 10.9.0.0/24"},
		{"own limit", "anna", outside, func(c *apiclient.Client) error { _, err := c.Write(t.Context(), narrow); return err }, api.Refused, "a change of only 10.9.0.64/32 may not change tcp://10.9.0.1:80"},
		{"a shared server", "shop", nil, func(c *apiclient.Client) error {
			_, err := c.DrainServer(t.Context(), ipvs.Drain{Address: netip.MustParseAddr("10.9.0.21")})
			return err
		}, api.Forbidden, "token shop (operator, only 10.9.0.64/26) may not change tcp://10.9.0.1:80, which also has the server 10.9.0.21; name one service"},
		{"undrain", "shop", nil, func(c *apiclient.Client) error {
			_, err := c.UndrainServer(t.Context(), ipvs.Target{Address: netip.MustParseAddr("10.9.0.21")})
			return err
		}, api.Forbidden, "token shop (operator, only 10.9.0.64/26) may not change tcp://10.9.0.1:80, which also has the server 10.9.0.21; name one service"},
		{"a change of others", "shop", nil, func(c *apiclient.Client) error { return c.Confirm(t.Context(), 13) }, api.Forbidden, "token shop (operator, only 10.9.0.64/26) may not change the settings of the table"},
		{"expired", "old", nil, func(c *apiclient.Client) error { _, err := c.Status(t.Context()); return err }, api.Unauthenticated, "token old has expired"},
	} {
		agent.err = tt.err
		if err := tt.do(client(tt.caller)); api.KindOf(err) != tt.kind || err.Error() != tt.detail {
			t.Errorf("%s: %s: %v\nwant %s", tt.name, api.KindOf(err), err, tt.detail)
		}
	}
	agent.err = nil
	if _, err := client("shop").Write(t.Context(), write); err != nil {
		t.Fatal(err)
	}
	if w := agent.writes[len(agent.writes)-1]; w.By != "token shop" || w.Only.String() != shop.String() {
		t.Errorf("a write of shop is by %s, and may change %q", w.By, w.Only)
	}
}

// TestEveryoneSeesNoPasswords reads a table whose health checks contain passwords.
func TestEveryoneSeesNoPasswords(t *testing.T) {
	agent := newFake(t)
	const text = `{"services":[{"service":"tcp://10.9.0.1:80","scheduler":"rr","vip":false,"checks":["a","b","c","d"]}],"checks":{
		"a":{"http":{"path":"/?secret","headers":{"Authorization":"secret"}}},"b":{"tcp":{"send":"secret","expect":"x"}},
		"c":{"exec":{"run":"disk","args":["secret"]}},"d":{"udp":{"send":"secret","expect":"x"}}}}`
	if err := json.Unmarshal([]byte(text), &agent.view.Table); err != nil {
		t.Fatal(err)
	}
	s, dir := NewServer(agent, nil), t.TempDir()
	run(t, func(ctx context.Context) error { return s.Run(ctx, filepath.Join(dir, "api.sock")) })
	run(t, func(ctx context.Context) error { return s.RunRead(ctx, filepath.Join(dir, "read.sock")) })
	for socket, sees := range map[string]bool{"api.sock": true, "read.sock": false} {
		awaitSocket(t, filepath.Join(dir, socket))
		client := apiclient.NewClient("unix://" + filepath.Join(dir, socket))
		if _, err := client.Table(t.Context(), false); err != nil {
			t.Errorf("%s: the table is not valid: %v", socket, err)
		}
		for _, path := range []string{"/v1/table", "/v1/history/13"} {
			if _, body := request(t, client, http.MethodGet, path); strings.Contains(body, "secret") != sees {
				t.Errorf("%s over %s: %s", path, socket, body)
			}
		}
	}
}

func TestWhoami(t *testing.T) {
	agent := newFake(t)
	credentials := remote(t, NewServer(agent, nil), agent)
	all := []string{"drain-server", "drain-director", "transfer", "confirm", "rollback"}
	for name, want := range map[string]api.Whoami{
		"read":  {Caller: "token read", Role: access.Read, Only: ipvs.Scope{}, May: []string{}},
		"shop":  {Caller: "token shop", Role: access.Operator, Only: shop, May: []string{"drain-server", "confirm", "rollback"}},
		"anna":  {Caller: "token anna", Role: access.Operator, Only: ipvs.Scope{}, May: all},
		"admin": {Caller: "token admin", Role: access.Admin, Only: ipvs.Scope{}, May: all},
	} {
		client := apiclient.NewTokenClient(credentials[name])
		defer client.Close()
		got, err := client.Whoami(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		a, _ := json.Marshal(want)
		b, _ := json.Marshal(got)
		if diff := cmp.Diff(string(a), string(b)); diff != "" {
			t.Errorf("%s (-want +got)\n%s", name, diff)
		}
	}
}

// TestStrangersDoNotKeepOthersOut opens more connections than the server has room for. None of them sends a
// token.
func TestStrangersDoNotKeepOthersOut(t *testing.T) {
	agent := newFake(t)
	log := &lines{}
	credentials := remote(t, NewServer(agent, log.logger()), agent)
	client := apiclient.NewTokenClient(credentials["read"])
	defer client.Close()
	if _, err := client.Status(t.Context()); err != nil { // this connection stays
		t.Fatal(err)
	}
	before := log.String()
	address := credentials["read"].Addresses[0]
	for i := range 2 * maxConnections {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if i%2 == 0 {
			fmt.Fprint(conn, "GET / HTTP/1.1\r\n\r\n") // not TLS
		}
	}
	for range 3 {
		other := apiclient.NewTokenClient(credentials["admin"])
		defer other.Close()
		for _, c := range []*apiclient.Client{client, other} {
			if _, err := c.Status(t.Context()); err != nil {
				t.Error(err)
			}
		}
	}
	wrong := credentials["read"]
	wrong.Secret = access.NewSecret()
	for range 10 {
		c := apiclient.NewTokenClient(wrong)
		if _, err := c.Status(t.Context()); api.KindOf(err) != api.Unauthenticated {
			t.Errorf("a wrong token: %v", err)
		}
		c.Close()
	}
	if after := log.String(); after != before {
		t.Errorf("strangers can fill the log:\n%s", strings.TrimPrefix(after, before))
	}
}

// withSecrets is an agent whose status has the fingerprint of a secret.
type withSecrets struct{ *fake }

func (withSecrets) Status(context.Context) (api.Status, error) {
	return api.Status{Nodes: []api.NodeStatus{{Name: "d1", Secrets: []string{"3fa9c1d07be2a644"}}}}, nil
}

func TestOnlyOperatorsSeeFingerprints(t *testing.T) {
	agent := newFake(t)
	s := NewServer(withSecrets{agent}, nil)
	credentials := remote(t, s, agent)
	for name, sees := range map[string]bool{"read": false, "shop": false, "anna": true, "admin": true} {
		client := apiclient.NewTokenClient(credentials[name])
		defer client.Close()
		if status, err := client.Status(t.Context()); err != nil || (len(status.Nodes[0].Secrets) > 0) != sees {
			t.Errorf("%s gets %+v, %v", name, status.Nodes, err)
		}
	}

	if streamed := fmt.Sprintf("%s", s.streams.statusSource()(t.Context())); !strings.Contains(streamed, "d1") || strings.Contains(streamed, "3fa9") {
		t.Errorf("the stream has %s", streamed)
	}
}

// TestClientTriesTheNextNode uses a node that is not listening and one from a different cluster.
func TestClientTriesTheNextNode(t *testing.T) {
	agent := newFake(t)
	credentials := remote(t, NewServer(agent, nil), agent)
	other, err := secret.Parse([]byte(strings.Repeat("y", secret.MinLength)))
	if err != nil {
		t.Fatal(err)
	}
	config, _, err := other.API()
	if err != nil {
		t.Fatal(err)
	}
	foreign := freePort(t)
	run(t, func(ctx context.Context) error { return NewServer(newFake(t), nil).RunRemote(ctx, foreign, config) })
	awaitPort(t, foreign)
	c := credentials["read"]
	c.Addresses = append([]string{freePort(t).String(), foreign.String()}, c.Addresses...)
	client := apiclient.NewTokenClient(c)
	defer client.Close()
	if _, err := client.Status(t.Context()); err != nil {
		t.Error(err)
	}
	c.Addresses = []string{foreign.String()}
	stranger := apiclient.NewTokenClient(c)
	defer stranger.Close()
	if _, err := stranger.Status(t.Context()); err == nil || !strings.Contains(err.Error(), "another cluster") {
		t.Errorf("the token goes to another cluster: %v", err)
	}
	if _, err := tls.Dial("tcp", c.Addresses[0], &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}); err == nil {
		t.Error("TLS 1.2 is possible")
	}
}

// lines is a log.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
