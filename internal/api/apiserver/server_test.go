package apiserver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const tableJSON = `{"sync":{"enabled":true,"id":7},"timeouts":{"tcp":"15m"},"vips":[{"address":"10.1.0.1/24","network":"inside"}],"services":[{"service":"tcp://10.9.0.1:80","vip":false,"scheduler":"wrr","persistence":{"timeout":"5m","netmask":"255.255.255.0"},"destinations":[{"address":"10.9.0.21:80","forward":"tunnel","weight":2,"tunnel":{"type":"gue","port":6080,"checksum":"csum"}}]},{"service":"udp://10.9.0.1:53","scheduler":"rr","flags":["one-packet"]}]}`

// fake is an agent that remembers what it was asked.
type fake struct {
	api.Agent // nil: no test reaches the other methods

	mu     sync.Mutex
	view   api.TableView
	result api.WriteResult
	status api.Status
	still  string        // of Configure
	err    error         // the answer to everything
	hold   chan struct{} // when set, Write waits until it is closed
	writes []api.Write
	asked  []string
	tokens map[access.Secret]access.Token
}

func newFake(t *testing.T) *fake {
	t.Helper()
	f := &fake{view: api.TableView{Revision: 12, Node: "d1"}, result: api.WriteResult{Revision: 13}}
	if err := json.Unmarshal([]byte(tableJSON), &f.view.Table); err != nil {
		t.Fatal(err)
	}
	f.status = api.Status{Cluster: "lb", Leader: "d1", Revision: 12, Services: 1, Serving: &api.Serving{Node: "d1", Seconds: 3, Cause: "x"}, Nodes: []api.NodeStatus{
		{
			Name: "d1", Role: api.RoleDirector, State: api.StateActive, Raft: "leader", Voter: true, AppliedRevision: 12,
			SyncDaemons: []ipvs.Daemon{{State: ipvs.Master, Interface: "eth0", SyncID: 7, Group: netip.MustParseAddr("224.0.0.81")}},
			Connections: &api.ConnectionStatus{Entries: 3, Buckets: 4096, Known: true},
			Foreign:     1, ForeignServices: []ipvs.ServiceKey{ipvs.ServiceMarked(ipvs.IPv6, 7)},
			DriftRepaired: 3, Errors: []api.ObjectError{{Object: "tcp://10.9.0.1:80", Message: "no module"}},
		},
		{Name: "w", Role: api.RoleWitness, State: api.StateUnreachable},
	}, Faults: []api.Fault{{Code: "no-ipvs", Severity: api.Attention, Blocks: true, Nodes: []string{"d1"}, Object: "o", Message: "m", Remedy: "r"}}}
	return f
}

func (f *fake) ask(format string, args ...any) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked = append(f.asked, fmt.Sprintf(format, args...))
	return f.err
}

func (f *fake) Table(_ context.Context, stale bool) (api.TableView, error) {
	view := f.view
	if stale {
		view.Stale, view.Age = true, 1500*time.Millisecond
	}
	return view, f.ask("table stale=%v", stale)
}

func (f *fake) Write(ctx context.Context, w api.Write) (api.WriteResult, error) {
	f.mu.Lock()
	f.writes = append(f.writes, w)
	f.mu.Unlock()
	if f.hold != nil {
		select {
		case <-f.hold:
		case <-ctx.Done():
			return api.WriteResult{}, ctx.Err()
		}
	}
	return f.result, f.ask("write")
}

func (f *fake) History(context.Context) ([]api.Revision, error) {
	return []api.Revision{{Revision: 12}, {Revision: 13, Time: time.Unix(1e9, 0).UTC(), By: "root", Node: "d1", Message: "m", Difference: &ipvs.Difference{Added: 1}, Confirm: 300}}, f.ask("history")
}

func (f *fake) RevisionChange(_ context.Context, revision uint64) (api.TableChange, error) {
	return api.TableChange{After: f.view.Table.Document()}, f.ask("revision %d", revision)
}

func (f *fake) Confirm(_ context.Context, revision uint64) error {
	return f.ask("confirm %d", revision)
}
func (f *fake) Status(context.Context) (api.Status, error) { return f.status, f.ask("status") }
func (f *fake) Events(_ context.Context, q api.EventQuery) (api.Events, error) {
	return api.Events{
		Events: []api.Event{
			{Time: time.Unix(1e9, 5e6).UTC(), Node: "d1", Kind: "active", Term: 7, Cause: "x", From: "a", Steps: []api.Step{{Name: "b", MS: 3}, {Name: "c", MS: 4}}, TotalMS: 7},
			{Time: time.Unix(1e9, 0).UTC(), Node: "d1", Kind: "stopping", Cause: "y"},
		},
		Silent: []api.SilentNode{{Node: "d2", Reason: "no answer"}},
	}, f.ask("events %q %d", q.Node, q.Limit)
}

func (f *fake) ServiceRecord(context.Context) spans.Record {
	return spans.Record{Now: time.Unix(1e9, 0).UTC(), Members: []spans.Member{{Name: "d1"}, {Name: "d2", Silent: "no answer"}}}
}

func (f *fake) Health(_ context.Context, q api.HealthQuery) (api.HealthReport, error) {
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))
	server := api.ServerHealth{Service: key, Address: netip.MustParseAddrPort("10.9.0.21:80"), State: api.ServerDown, Check: "tcp", Reason: "connection refused", Weight: 1}
	return api.HealthReport{Node: "d1", Servers: []api.ServerHealth{server}, Count: api.HealthCount{Services: 1, Down: 1}}, f.ask("health %v", q.Service)
}

func (f *fake) Probe(_ context.Context, p api.Probe) (api.ProbeResult, error) {
	return api.ProbeResult{Node: "d1", Reason: "connection refused", TookMS: 0.2}, f.ask("probe %s %s", p.Check, p.Address)
}

func (f *fake) Members(context.Context) ([]api.Member, error) {
	return []api.Member{{ID: "1", Name: "d1", Address: "10.9.0.11:7400", Role: api.RoleDirector, Voter: true, Leader: true, Reachable: true}}, f.ask("members")
}

func (f *fake) RemoveMember(_ context.Context, node string) error {
	if node == "nobody" {
		return api.NewProblem(api.NotFound, "no member nobody")
	}
	return f.ask("remove %s", node)
}

func (f *fake) ReplaceMember(_ context.Context, node string) error { return f.ask("replace %s", node) }

func (f *fake) Configure(_ context.Context, node string, s api.MemberSettings) (api.MemberConfigured, error) {
	what := "configure " + node
	if s.Drained != nil {
		what += fmt.Sprintf(" drained=%t", *s.Drained)
	}
	if s.Preference != nil {
		what += fmt.Sprintf(" preference=%d", *s.Preference)
	}
	return api.MemberConfigured{StillActive: f.still}, f.ask("%s", what)
}

func (f *fake) Drains(context.Context) ([]api.DrainedServer, error) {
	d := ipvs.Drain{Address: netip.MustParseAddr("10.9.0.21"), Reason: "x", Since: time.Unix(1e9, 0).UTC()}
	return []api.DrainedServer{{Drain: d}}, f.ask("drains")
}

func (f *fake) DrainServer(_ context.Context, d ipvs.Drain) (api.DrainResult, error) {
	return api.DrainResult{Services: []ipvs.ServiceKey{ipvs.ServiceMarked(ipvs.IPv4, 7)}, Pending: "x"}, f.ask("drain %s %q", d.Target(), d.Reason)
}

func (f *fake) UndrainServer(_ context.Context, t ipvs.Target) (api.DrainResult, error) {
	return api.DrainResult{}, f.ask("undrain %s", t)
}

func (f *fake) Connections(_ context.Context, t ipvs.Target) (api.Connections, error) {
	return api.Connections{Node: "d1", Open: 7, Receiving: 1}, f.ask("connections of %s", t)
}

func (f *fake) Why(_ context.Context, q api.WhyQuery) (api.Why, error) {
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))
	cause := api.Cause{Code: api.CauseNoPacket, Message: "m", Remedy: "r"}
	return api.Why{Node: "d1", Client: q.Client, Services: []api.WhyService{{Service: key, Causes: []api.Cause{cause}}}}, f.ask("why %s %v", q.Client, q.Service)
}

func (f *fake) Transfer(_ context.Context, node string) error { return f.ask("transfer %q", node) }
func (f *fake) Reconcile(context.Context) error               { return f.ask("reconcile") }

func (f *fake) Tokens(context.Context) ([]api.Token, error) {
	return []api.Token{{Name: "ci", Role: access.Operator, Only: shop, Created: time.Unix(1e9, 0).UTC(), SecretGone: true}}, f.ask("tokens")
}

func (f *fake) CreateToken(_ context.Context, t api.NewToken) (access.Credential, error) {
	return access.Credential{Addresses: t.Addresses}, f.ask("create token %s by %s", t.Name, t.By)
}

func (f *fake) RevokeToken(_ context.Context, name string) error { return f.ask("revoke %s", name) }

func (f *fake) FindToken(c access.Credential) (api.Token, bool) {
	t, found := f.tokens[c.Secret]
	return api.Token{Token: t}, found
}

func (f *fake) KnowsTokens() bool           { return true }
func (f *fake) LocalNames() ipvs.LocalNames { return nil }
func (f *fake) Record(api.Event)            {}

func (f *fake) Backup(context.Context) ([]byte, error) { return nil, f.ask("backup") }

func (f *fake) Reload(_ context.Context, by string) (api.Reloaded, error) {
	return api.Reloaded{}, f.ask("reload by %s", by)
}

func (f *fake) TransferGroup(_ context.Context, group, node string) error {
	return f.ask("transfer %s to %q", group, node)
}

// HoldTurn refuses, so that the response ends.
func (f *fake) HoldTurn() (func(), error) { return nil, api.NewProblem(api.Refused, "too many turns") }

// serve runs a server for agent on a socket and returns a client. It ends with the test, which fails if the server
// failed.
func serve(t *testing.T, agent api.Agent) (*apiclient.Client, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "run", "api.sock")
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- NewServer(agent, nil).Run(ctx, path) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	awaitSocket(t, path)
	return apiclient.NewClient("unix://" + path), path
}

func awaitSocket(t *testing.T, path string) {
	t.Helper()
	for deadline := time.Now().Add(10 * time.Second); ; {
		conn, err := net.Dial("unix", path)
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

func TestClientTable(t *testing.T) {
	agent := newFake(t)
	client, _ := serve(t, agent)
	for _, stale := range []bool{false, true} {
		got, err := client.Table(t.Context(), stale)
		if err != nil {
			t.Fatal(err)
		}
		if !got.Table.Equal(agent.view.Table) {
			t.Error("the table differs")
		}
		want := api.TableView{Revision: 12, Node: "d1", Stale: stale}
		if stale {
			want.Age = 1500 * time.Millisecond
		}
		got.Table = ipvs.Table{}
		if got.Revision != want.Revision || got.Node != want.Node || got.Stale != stale || got.Age != want.Age {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestClientService(t *testing.T) {
	agent := newFake(t)
	client, _ := serve(t, agent)
	for want := range agent.view.Table.Services() {
		got, revision, err := client.Service(t.Context(), want.Key)
		if err != nil || !got.Equal(want) || revision != 12 {
			t.Errorf("%s: %+v at revision %d, %v", want.Key, got, revision, err)
		}
	}
	if _, _, err := client.Service(t.Context(), ipvs.ServiceMarked(ipvs.IPv6, 9)); api.KindOf(err) != api.NotFound || err.Error() != "no virtual service fwmark6://9" {
		t.Errorf("a service that is not there: %v", err)
	}
}

func TestClientWrite(t *testing.T) {
	agent := newFake(t)
	agent.result.Pending = []api.PendingNode{{Node: "d2", Reason: "slow"}}
	client, _ := serve(t, agent)
	revision, deletes := uint64(12), 0
	key := ipvs.ServiceMarked(ipvs.IPv4, 7)
	changes := []ipvs.Change{{Op: ipvs.DeleteService, Key: key}}
	doc := agent.view.Table.Document()
	for _, w := range []api.Write{
		{Changes: changes},
		{Changes: changes, ID: "x", IfRevision: &revision, Wait: api.WaitLeader},
		{Replace: &doc, ID: "y", IfRevision: &revision, Wait: api.WaitNone},
		{Replace: &ipvs.Document{}, AllowDeletes: &deletes},
		{Changes: changes, Message: "new disk & more", Confirm: 300},
		{Rollback: &revision, ID: "z", IfRevision: &revision, Message: "x"},
	} {
		result, err := client.Write(t.Context(), w)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(agent.result, result); diff != "" {
			t.Errorf("(-want +got)\n%s", diff)
		}
		got := agent.writes[len(agent.writes)-1]
		if w.ID != "" && got.ID != w.ID || len(got.ID) > 64 || got.ID == "" {
			t.Errorf("id %q arrived as %q", w.ID, got.ID)
		}
		if (got.IfRevision == nil) != (w.IfRevision == nil) || got.IfRevision != nil && *got.IfRevision != revision {
			t.Errorf("the revision was lost: %v", got.IfRevision)
		}
		if (got.AllowDeletes == nil) != (w.AllowDeletes == nil) || got.AllowDeletes != nil && *got.AllowDeletes != deletes {
			t.Errorf("the number of allowed deletes was lost: %v", got.AllowDeletes)
		}
		if want := max(w.Wait, api.WaitAll); w.Wait == "" && got.Wait != want || w.Wait != "" && got.Wait != w.Wait {
			t.Errorf("wait %q arrived as %q", w.Wait, got.Wait)
		}
		if me, err := user.Current(); err == nil && got.By != me.Username {
			t.Errorf("the write is by %q, want the user at the other end, %q", got.By, me.Username)
		}
		if got.Message != w.Message || got.Confirm != w.Confirm || (got.Rollback == nil) != (w.Rollback == nil) || got.Rollback != nil && *got.Rollback != revision {
			t.Errorf("%+v arrived as %+v", w, got)
		}
		if len(got.Changes) != len(w.Changes) || (got.Replace == nil) != (w.Replace == nil) {
			t.Errorf("%+v arrived as %+v", w, got)
		}
	}
}

func TestProcessAuthor(t *testing.T) {
	tests := []struct {
		caller        process
		claimed, want string
	}{
		{0, "", "root"},
		{0, "root", "root"},
		{0, "alice", "alice as root"},
		{4000000000, "root", "uid 4000000000"},
	}
	for _, tt := range tests {
		if got := tt.caller.Author(tt.claimed); got != tt.want {
			t.Errorf("uid %d claims to be %q: got %q, want %q", tt.caller, tt.claimed, got, tt.want)
		}
	}
}

// named is a caller that may use any name.
type named string

func (named) Grant() access.Grant { return access.Grant{Role: access.Admin} }

func (n named) Author(claimed string) string {
	if claimed != "" {
		return claimed
	}
	return string(n)
}

// anyone identifies the sender of every request.
func anyone(net.Conn, *http.Request) (Caller, error) { return named("anyone"), nil }

// TestServeTCP serves the API on a listener that is not a unix socket, to callers that a header
// identifies.
func TestServeTCP(t *testing.T) {
	agent := newFake(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- NewServer(agent, nil).Serve(ctx, l, func(conn net.Conn, r *http.Request) (Caller, error) {
			if _, ok := conn.(*net.TCPConn); !ok {
				t.Errorf("the connection is a %T", conn)
			}
			if name := r.Header.Get("X-Caller"); name != "" {
				return named(name), nil
			}
			return nil, api.NewProblem(api.Refused, "unknown caller")
		})
	}()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for name, want := range map[string]int{"": http.StatusUnprocessableEntity, "alice": http.StatusOK} {
		r, err := http.NewRequestWithContext(t.Context(), "PUT", "http://"+l.Addr().String()+"/v1/table", strings.NewReader(tableJSON))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("X-Caller", name)
		response, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("caller %q: status %d, want %d", name, response.StatusCode, want)
		}
	}
	if len(agent.writes) != 1 || agent.writes[0].By != "alice" {
		t.Errorf("writes %+v, want one by alice", agent.writes)
	}
	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// TestIdentifyProcessNeedsASocket: other connections have no credentials.
func TestIdentifyProcessNeedsASocket(t *testing.T) {
	if caller, err := identifyProcess(nil, nil); err == nil {
		t.Errorf("identified as %v", caller)
	}
}

func TestClientOperations(t *testing.T) {
	agent := newFake(t)
	client, _ := serve(t, agent)
	ctx := t.Context()
	status, err := client.Status(ctx)
	if err != nil {
		t.Fatal(err)
	}
	want := agent.status
	want.Warnings = []string{}
	want.Nodes[0].Faults, want.Nodes[1].Faults = []api.Fault{}, []api.Fault{}
	want.Nodes[0].VIPs, want.Nodes[1].VIPs = []netip.Addr{}, []netip.Addr{}
	want.Nodes[0].Obstacles, want.Nodes[1].Obstacles = []string{}, []string{}
	want.Nodes[1].SyncDaemons, want.Nodes[1].ForeignServices, want.Nodes[1].Errors = []ipvs.Daemon{}, []ipvs.ServiceKey{}, []api.ObjectError{}
	if diff := cmp.Diff(want, status, cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); diff != "" {
		t.Errorf("status (-want +got)\n%s", diff)
	}
	members, err := client.Members(ctx)
	if err != nil || len(members) != 1 || !members[0].Leader {
		t.Errorf("members: %+v, %v", members, err)
	}
	yes, high := true, 90
	agent.still = "nobody else is up"
	configured, err := client.Configure(ctx, "d 2", api.MemberSettings{Drained: &yes, Preference: &high})
	if err != nil || configured.StillActive != agent.still {
		t.Errorf("configure: %+v, %v", configured, err)
	}
	if _, err := client.Configure(ctx, "d2", api.MemberSettings{}); api.KindOf(err) != api.Malformed {
		t.Errorf("nothing is set: %v", err)
	}
	for _, err := range []error{
		client.RemoveMember(ctx, "a/b c"), client.ReplaceMember(ctx, "d2"), client.Transfer(ctx, ""), client.Transfer(ctx, "d2&x"), client.Reconcile(ctx),
	} {
		if err != nil {
			t.Error(err)
		}
	}
	asked := []string{"status", "members", "configure d 2 drained=true preference=90", "remove a/b c", "replace d2", `transfer ""`, `transfer "d2&x"`, "reconcile"}
	if diff := cmp.Diff(asked, agent.asked); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestClientDrains(t *testing.T) {
	agent := newFake(t)
	client, _ := serve(t, agent)
	ctx := t.Context()
	server := ipvs.Drain{Address: netip.MustParseAddr("2001:db8::1"), Port: 80, Service: ipvs.ServiceMarked(ipvs.IPv6, 7), Reason: "disk & fan"}
	drains, err := client.Drains(ctx)
	if err != nil || len(drains) != 1 || drains[0].Drain.Since.Unix() != 1e9 || drains[0].Services == nil {
		t.Errorf("drains: %+v, %v", drains, err)
	}
	if result, err := client.DrainServer(ctx, server); err != nil || len(result.Services) != 1 || result.Pending != "x" {
		t.Errorf("drain: %+v, %v", result, err)
	}
	if _, err := client.UndrainServer(ctx, server.Target()); err != nil {
		t.Error(err)
	}
	if have, err := client.Connections(ctx, ipvs.Target{Address: server.Address}); err != nil || have != (api.Connections{Node: "d1", Open: 7, Receiving: 1}) {
		t.Errorf("connections: %+v, %v", have, err)
	}
	asked := []string{"drains", `drain [2001:db8::1]:80 in fwmark6://7 "disk & fan"`, "table stale=false", "drains", "undrain [2001:db8::1]:80 in fwmark6://7", "connections of 2001:db8::1"}
	if diff := cmp.Diff(asked, agent.asked); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestClientGetsTheServersProblem(t *testing.T) {
	agent := newFake(t)
	client, _ := serve(t, agent)
	for _, kind := range api.Kinds() {
		want := api.NewProblem(kind, "the detail")
		want.Errors = []api.FieldError{{Field: "services[0].scheduler", Reason: "unknown"}}
		agent.err = fmt.Errorf("wrapped: %w", want)
		var got *api.Problem
		if err := client.Reconcile(t.Context()); !errors.As(err, &got) {
			t.Errorf("%s: got %v", kind, err)
		} else if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("(-want +got)\n%s", diff)
		}
	}
}

func TestErrorsWithoutKind(t *testing.T) {
	agent := newFake(t)
	client, _ := serve(t, agent)
	for err, want := range map[error]api.Kind{errors.New("disk on fire"): api.Internal, context.DeadlineExceeded: api.Timeout} {
		agent.err = err
		if got := api.KindOf(client.Reconcile(t.Context())); got != want {
			t.Errorf("%v: got kind %s, want %s", err, got, want)
		}
	}
}

func TestServerRefuses(t *testing.T) {
	tests := []struct {
		name, method, path, body string
		header                   http.Header
		want                     api.Kind
		says                     string
	}{
		{name: "unknown path", method: "GET", path: "/v2", want: api.NotFound, says: "there is no GET /v2"},
		{name: "unknown method", method: "PATCH", path: "/v1/table", want: api.NotFound, says: "there is no PATCH /v1/table"},
		{name: "stale", method: "GET", path: "/v1/table?stale=yes", want: api.Malformed, says: "stale"},
		{name: "key", method: "GET", path: "/v1/service?key=http://10.9.0.1:80", want: api.Malformed, says: `key: service "http://10.9.0.1:80": unknown scheme`},
		{name: "timeout", method: "GET", path: "/v1/table?timeout=1", want: api.Malformed, says: `timeout "1"`},
		{name: "negative timeout", method: "GET", path: "/v1/table?timeout=-1s", want: api.Malformed, says: "timeout"},
		{name: "long timeout", method: "GET", path: "/v1/table?timeout=1h", want: api.Malformed, says: "at most 10m0s"},
		{name: "empty body", method: "PUT", path: "/v1/table", want: api.Malformed, says: "is empty"},
		{name: "no JSON", method: "PUT", path: "/v1/table", body: "services: []", want: api.Malformed, says: "request body"},
		{name: "two values", method: "PUT", path: "/v1/table", body: `{"services":[]} {}`, want: api.Malformed, says: "more than one JSON value"},
		{name: "unknown field", method: "PUT", path: "/v1/table", body: `{"services":[],"vipz":[]}`, want: api.Malformed, says: `unknown field "vipz"`},
		{name: "unknown inner field", method: "PUT", path: "/v1/table", body: `{"services":[{"service":"fwmark://1","destinations":[{"adress":"x"}]}]}`, want: api.Malformed, says: `unknown field "adress"`},
		{name: "no services", method: "PUT", path: "/v1/table", body: `{}`, want: api.Malformed, says: "services is missing"},
		{name: "null", method: "PUT", path: "/v1/table", body: `null`, want: api.Malformed, says: "services is missing"},
		{name: "If-Match", method: "PUT", path: "/v1/table", body: `{"services":[]}`, header: http.Header{"If-Match": {`"x"`}}, want: api.Malformed, says: "If-Match"},
		{name: "wait", method: "PUT", path: "/v1/table?wait=some", body: `{"services":[]}`, want: api.Malformed, says: `wait "some"`},
		{name: "allowed deletes", method: "PUT", path: "/v1/table?allow_deletes=-1", body: `{"services":[]}`, want: api.Malformed, says: `allow_deletes "-1": want a number of services`},
		{name: "no changes", method: "POST", path: "/v1/changes", body: `{}`, want: api.Malformed, says: "changes is missing"},
		{name: "replace in changes", method: "POST", path: "/v1/changes", body: `{"replace":{"services":[]}}`, want: api.Malformed, says: "PUT /v1/table"},
		{name: "drain without address", method: "POST", path: "/v1/drains", body: `{"port":80}`, want: api.Malformed, says: "address or name is missing"},
		{name: "undrain without address", method: "DELETE", path: "/v1/drains", want: api.Malformed, says: "address or name is missing"},
		{name: "undrain port", method: "DELETE", path: "/v1/drains?address=10.9.0.1&port=65536", want: api.Malformed, says: `port "65536"`},
		{name: "undrain service", method: "DELETE", path: "/v1/drains?address=10.9.0.1&service=web", want: api.Malformed, says: `service "web"`},
		{name: "too large", method: "PUT", path: "/v1/table", body: `{"services":[` + strings.Repeat(" ", ipvs.MaxDocument) + `]}`, want: api.TooLarge, says: "larger than 64 MiB"},
		{name: "too many changes", method: "POST", path: "/v1/changes", body: `{"changes":[` + strings.Repeat(" ", api.MaxRequest) + `]}`, want: api.TooLarge, says: "larger than 1 MiB"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			agent := newFake(t)
			r := httptest.NewRequestWithContext(t.Context(), tt.method, tt.path, strings.NewReader(tt.body))
			for name, values := range tt.header {
				r.Header[name] = values
			}
			w := httptest.NewRecorder()
			NewServer(agent, nil).handler(anyone).ServeHTTP(w, r)
			var p api.Problem
			if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil {
				t.Fatalf("%v: %s", err, w.Body)
			}
			if p.Kind != tt.want || w.Code != api.NewProblem(tt.want, "").Status || p.Status != w.Code || !strings.Contains(p.Detail, tt.says) {
				t.Errorf("got %d %+v, want kind %s saying %q", w.Code, p, tt.want, tt.says)
			}
			if got := w.Header().Get("Content-Type"); got != "application/problem+json" {
				t.Errorf("content type %s", got)
			}
			if len(agent.writes) > 0 {
				t.Error("the agent was asked all the same")
			}
		})
	}
}

// TestTableCanBePutBack: a GET response is a valid PUT request.
func TestTableCanBePutBack(t *testing.T) {
	agent := newFake(t)
	handler := NewServer(agent, nil).handler(anyone)
	get := httptest.NewRecorder()
	handler.ServeHTTP(get, httptest.NewRequestWithContext(t.Context(), "GET", "/v1/table", nil))
	put := httptest.NewRecorder()
	r := httptest.NewRequestWithContext(t.Context(), "PUT", "/v1/table", bytes.NewReader(get.Body.Bytes()))
	r.Header.Set("If-Match", get.Header().Get("ETag"))
	handler.ServeHTTP(put, r)
	if put.Code != http.StatusOK || put.Header().Get("ETag") != `"13"` {
		t.Fatalf("status %d, ETag %s: %s", put.Code, put.Header().Get("ETag"), put.Body)
	}
	table, err := agent.writes[0].Replace.Table()
	if err != nil {
		t.Fatal(err)
	}
	if !table.Equal(agent.view.Table) || *agent.writes[0].IfRevision != 12 {
		t.Error("another table arrived")
	}
}

func TestSocketAccess(t *testing.T) {
	client, path := serve(t, newFake(t))
	if _, err := client.Members(t.Context()); err != nil { // the server answers after it has removed its private directory
		t.Fatal(err)
	}
	info, err := os.Lstat(path)
	if err != nil {
		t.Fatal(err)
	}
	if got := info.Mode(); got != fs.ModeSocket|0o660 {
		t.Errorf("mode %v, want a socket with 0660", got)
	}
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil || len(entries) != 1 {
		t.Errorf("beside the socket there is %v, %v", entries, err)
	}
}

// TestLongSocketPath: the longest path that the kernel accepts works.
func TestLongSocketPath(t *testing.T) {
	dir := "/tmp/" + strings.Repeat("x", 107-len("/tmp/")-len("/api.sock"))
	t.Cleanup(func() { os.RemoveAll(dir) })
	path := filepath.Join(dir, "api.sock")
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- NewServer(newFake(t), nil).Run(ctx, path) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	awaitSocket(t, path)
	if _, err := apiclient.NewClient("unix://"+path).Table(t.Context(), false); err != nil {
		t.Error(err)
	}
}

func TestSocketIsNotTakenFromOthers(t *testing.T) {
	agent := newFake(t)
	client, path := serve(t, agent)
	err := NewServer(agent, nil).Run(t.Context(), path)
	if err == nil || !strings.Contains(err.Error(), "another agent is listening there") {
		t.Errorf("a second server gets %v", err)
	}
	if _, err := client.Table(t.Context(), false); err != nil {
		t.Errorf("the first one lost its socket: %v", err)
	}
	file := filepath.Join(t.TempDir(), "precious")
	if err := os.WriteFile(file, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := NewServer(agent, nil).Run(t.Context(), file); err == nil {
		t.Error("a file was taken for a socket")
	}
	if data, err := os.ReadFile(file); err != nil || string(data) != "x" {
		t.Errorf("the file is gone: %v", err)
	}
}

func TestSocketOfAKilledAgentIsReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "api.sock")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	l.SetUnlinkOnClose(false)
	l.Close()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- NewServer(newFake(t), nil).Run(ctx, path) }()
	awaitSocket(t, path)
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the socket is still there after the end: %v", err)
	}
}

// soon is a context whose deadline is always 100 ms ahead, so that it cannot pass before a request is sent.
type soon struct{ context.Context }

func (soon) Deadline() (time.Time, bool) { return time.Now().Add(100 * time.Millisecond), true }

// TestWriteThatTakesTooLong: the agent is told the deadline and reports the timeout itself.
func TestWriteThatTakesTooLong(t *testing.T) {
	agent := newFake(t)
	agent.hold = make(chan struct{})
	client, _ := serve(t, agent)
	doc := agent.view.Table.Document()
	_, err := client.Write(soon{t.Context()}, api.Write{Replace: &doc})
	if api.KindOf(err) != api.Unknown || !strings.Contains(err.Error(), context.DeadlineExceeded.Error()) {
		t.Errorf("got %v, want the agent's word that the outcome is unknown", err)
	}
}

func TestCancelStopsTheClientAtOnce(t *testing.T) {
	agent := newFake(t)
	agent.hold = make(chan struct{})
	client, _ := serve(t, agent)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	doc := agent.view.Table.Document()
	go func() {
		_, err := client.Write(ctx, api.Write{Replace: &doc})
		done <- err
	}()
	for { // until the agent has been asked
		agent.mu.Lock()
		n := len(agent.writes)
		agent.mu.Unlock()
		if n > 0 {
			break
		}
		time.Sleep(time.Millisecond)
	}
	cancel()
	select {
	case err := <-done:
		if api.KindOf(err) != api.Unknown {
			t.Errorf("got %v, want an unknown outcome", err)
		}
	case <-time.After(time.Minute):
		t.Fatal("the client goes on")
	}
	close(agent.hold)
}

// TestRequestInFlightFinishes: a server that is stopping lets a write finish.
func TestRequestInFlightFinishes(t *testing.T) {
	agent := newFake(t)
	agent.hold = make(chan struct{})
	path := filepath.Join(t.TempDir(), "api.sock")
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error, 1)
	go func() { stopped <- NewServer(agent, nil).Run(ctx, path) }()
	awaitSocket(t, path)
	written := make(chan error, 1)
	doc := agent.view.Table.Document()
	go func() {
		_, err := apiclient.NewClient("unix://"+path).Write(t.Context(), api.Write{Replace: &doc})
		written <- err
	}()
	for {
		agent.mu.Lock()
		n := len(agent.writes)
		agent.mu.Unlock()
		if n > 0 {
			break
		}
		time.Sleep(time.Millisecond)
	}
	stop()
	for { // until the server has closed its socket
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
			break
		}
		time.Sleep(time.Millisecond)
	}
	close(agent.hold)
	if err := <-written; err != nil {
		t.Errorf("the write: %v", err)
	}
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}

func TestConnectionsAreLimited(t *testing.T) {
	client, path := serve(t, newFake(t))
	var conns []net.Conn
	for range maxConnections {
		conn, err := net.Dial("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, conn)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := client.Status(ctx); err == nil {
		t.Error("one connection more than the limit is served")
	}
	for _, conn := range conns {
		conn.Close()
	}
	if _, err := client.Status(t.Context()); err != nil {
		t.Errorf("after the others went: %v", err)
	}
}
