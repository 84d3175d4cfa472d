package apiserver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// An example is a request to a route. The tests take theirs from openapi.yaml, so a new operation or field needs no line here.
type example struct {
	name    string
	pattern string // of the route
	target  string // the path and the query
	body    any    // decoded JSON, []byte for a file, or nil
}

// described is openapi.yaml, and a server whose table is the example of PUT /v1/table.
type described struct {
	*testing.T
	doc    *openapi3.T
	agent  *tableAgent
	server *Server
}

func newDescribed(t *testing.T) described {
	d := described{T: t, doc: loadOpenAPI(t), agent: &tableAgent{fake: newFake(t)}}
	d.server = NewServer(d.agent, nil)
	d.convert(d.content(putTable).Example, &d.agent.view.Table)
	return d
}

// convert copies from into to by way of JSON.
func (d described) convert(from, to any) {
	d.Helper()
	data, err := json.Marshal(from)
	if err == nil {
		err = json.Unmarshal(data, to)
	}
	if err != nil {
		d.Fatal(err)
	}
}

func (d described) operation(pattern string) *openapi3.Operation {
	method, path, _ := strings.Cut(pattern, " ")
	return d.doc.Paths.Value(path).GetOperation(method)
}

// content returns the description of a route's body, or nil if that is not JSON.
func (d described) content(pattern string) *openapi3.MediaType {
	return d.operation(pattern).RequestBody.Value.Content["application/json"]
}

// kinds returns the schemas of the kinds of Change, by their op.
func (d described) kinds() map[string]*openapi3.Schema {
	kinds := map[string]*openapi3.Schema{}
	for _, kind := range d.doc.Components.Schemas["Change"].Value.OneOf {
		kinds[kind.Value.Properties["op"].Value.Enum[0].(string)] = kind.Value
	}
	return kinds
}

// examples returns those of the operations and of the kinds of Change. It adds the table after each change, and a plan for
// all that can be planned, so that each object occurs wherever it can.
func (d described) examples() (list []example) {
	plan := func(name, field string, v any) {
		list = append(list, example{"a plan of " + name, postPlan, "/v1/plan", map[string]any{field: v}})
	}

	for _, pattern := range slices.Sorted(maps.Keys(d.server.routes())) {
		op := d.operation(pattern)
		line, _ := op.Extensions["x-example"].(string)
		method, target, _ := strings.Cut(line, " ")
		if !strings.HasPrefix(pattern, method+" ") {
			d.Fatalf("%s has the x-example %q", pattern, line)
		}

		e := example{name: pattern, pattern: pattern, target: target}
		if op.RequestBody != nil {
			e.body = []byte("a backup")
			if content := d.content(pattern); content != nil {
				e.body = content.Example
			}
		}
		list = append(list, e)
		if pattern == "POST /v1/drains" {
			plan("a drain", "drain", e.body)
		}
	}

	for _, op := range d.doc.Components.Schemas["Change"].Value.Properties["op"].Value.Enum {
		name := op.(string)
		kind := d.kinds()[name]
		if kind == nil || len(kind.Examples) == 0 {
			d.Fatalf("Change has no schema with an example for %s", name)
		}
		list = append(list, example{name, "POST /v1/changes", "/v1/changes", map[string]any{"changes": kind.Examples[:1]}})
		plan(name, "changes", kind.Examples[:1])

		var table any
		d.convert(d.after(kind), &table)
		list = append(list, example{"the table after " + name, putTable, "/v1/table", table})
		plan("the table after "+name, "replace", table)
	}

	definition := map[string]any{"check": "lag", "address": "10.9.0.21:80", "definition": map[string]any{"exec": map[string]any{"run": "lag"}}}
	return append(list, example{"a probe with a definition", "POST /v1/probe", "/v1/probe", definition})
}

// after returns the table after the example of a kind of Change.
func (d described) after(kind *openapi3.Schema) ipvs.Table {
	d.Helper()
	var change ipvs.Change
	d.convert(kind.Examples[0], &change)

	table, err := d.agent.view.Table.Apply(change)
	if err != nil || table.Equal(d.agent.view.Table) {
		d.Fatalf("the example of %s changes nothing: %v", change.Op, err)
	}
	return table
}

func (d described) request(ctx context.Context, e example) *http.Request {
	data, isFile := e.body.([]byte)
	kind := api.BinaryType
	if !isFile && e.body != nil {
		kind = "application/json"
		d.convert(e.body, (*json.RawMessage)(&data))
	}

	method, _, _ := strings.Cut(e.pattern, " ")
	r := httptest.NewRequestWithContext(ctx, method, e.target, bytes.NewReader(data))
	r.Header.Set("Content-Type", kind)
	return r
}

// validate returns an error unless openapi.yaml allows e.
func (d described) validate(e example) error {
	r := d.request(d.Context(), e)
	op := d.operation(e.pattern)
	for name := range r.URL.Query() {
		if op.Parameters.GetByInAndName("query", name) == nil {
			d.Errorf("%s: the parameter %s is not described", e.name, name)
		}
	}

	mux := http.NewServeMux()
	mux.HandleFunc(e.pattern, func(http.ResponseWriter, *http.Request) {})
	mux.ServeHTTP(httptest.NewRecorder(), r) // sets the values of the path
	if r.Pattern != e.pattern {
		d.Fatalf("%s: %s is another route", e.name, e.target)
	}
	values := map[string]string{}
	for _, p := range op.Parameters {
		values[p.Value.Name] = r.PathValue(p.Value.Name)
	}

	return openapi3filter.ValidateRequest(d.Context(), &openapi3filter.RequestValidationInput{
		Request: r, PathParams: values,
		Route:   &routers.Route{Spec: d.doc, PathItem: &openapi3.PathItem{}, Operation: op},
		Options: &openapi3filter.Options{SkipSettingDefaults: true, AuthenticationFunc: openapi3filter.NoopAuthenticationFunc},
	})
}

// granted is a caller with those rights.
type granted access.Grant

func (g granted) Grant() access.Grant { return access.Grant(g) }
func (granted) Author(string) string  { return "the caller" }

var admin = granted{Role: access.Admin}

// hangUp is a client that leaves when a response is flushed, which ends a stream.
type hangUp struct {
	*httptest.ResponseRecorder
	cancel func()
}

func (h hangUp) Flush() { h.cancel() }

// send makes the request e. The Problem is empty after a success.
func (d described) send(by granted, e example) (w *httptest.ResponseRecorder, p api.Problem) {
	ctx, cancel := context.WithCancel(d.Context())
	defer cancel()

	w = httptest.NewRecorder()
	identify := func(net.Conn, *http.Request) (Caller, error) { return by, nil }
	d.server.handler(identify).ServeHTTP(hangUp{w, cancel}, d.request(ctx, e))
	if w.Code >= http.StatusBadRequest {
		d.convert(json.RawMessage(w.Body.Bytes()), &p)
	}
	return w, p
}

func TestOpenAPIExamples(t *testing.T) {
	d := newDescribed(t)
	for _, e := range d.examples() {
		if err := d.validate(e); err != nil {
			t.Errorf("%s does not fit its description: %v", e.name, err)
		}

		w, _ := d.send(admin, e)
		if w.Code >= http.StatusBadRequest || d.operation(e.pattern).Responses.Status(w.Code) == nil {
			t.Errorf("%s: status %d, %s", e.name, w.Code, w.Body)
		}
		if e.pattern == "POST /v1/changes" && strings.Contains(w.Body.String(), impact.DropsSettings) {
			t.Errorf("%s teaches a mistake: %s", e.name, w.Body)
		}
	}
}

func TestOpenAPIRolesAndEffects(t *testing.T) {
	d := newDescribed(t)
	check := func(name string, keys map[string]any, needs right) {
		var limited any // the key is only for operators
		if needs.role == access.Operator {
			limited = needs.part
		}
		if keys["x-role"] != string(needs.role) || keys["x-limited-token"] != limited {
			t.Errorf("%s has x-role %v and x-limited-token %v, want %s and %v", name, keys["x-role"], keys["x-limited-token"], needs.role, limited)
		}

		effect, _ := keys["x-effect"].(string)
		if !slices.Contains([]string{"none", "adds", "deletes", "replaces", "merges", "per-change", "acts"}, effect) || strings.HasPrefix(name, "GET ") && effect != "none" {
			t.Errorf("%s has the x-effect %q", name, effect)
		}
	}

	for pattern, route := range d.server.routes() {
		check(pattern, d.operation(pattern).Extensions, route.needs)
	}

	everyAddress, _ := ipvs.ParseScope("10.0.0.0/8")
	for op, kind := range d.kinds() {
		needs := d.server.routes()["POST /v1/changes"].needs
		needs.part = everyAddress.Check(d.agent.view.Table, d.after(kind)) == nil
		check(op, kind.Extensions, needs)
	}
}

// TestLimitedDrainOfASharedServer follows the description of Drain.only.
func TestLimitedDrainOfASharedServer(t *testing.T) {
	d := newDescribed(t)
	d.convert(json.RawMessage(`{"services": [
		{"service": "tcp://10.9.0.1:80", "destinations": [{"address": "10.9.0.21:80"}]},
		{"service": "tcp://10.9.0.65:80", "destinations": [{"address": "10.9.0.21:80"}, {"address": "10.9.0.22:80"}]}
	]}`), &d.agent.view.Table)

	for body, want := range map[string]int{
		`{"address": "10.9.0.21"}`:                                  http.StatusForbidden,
		`{"address": "10.9.0.21", "only": "10.9.0.64/26"}`:          http.StatusOK,
		`{"address": "10.9.0.21", "only": "10.9.0.0/24"}`:           http.StatusForbidden,
		`{"address": "10.9.0.21", "service": "tcp://10.9.0.65:80"}`: http.StatusOK,
		`{"address": "10.9.0.22"}`:                                  http.StatusOK,
	} {
		e := example{pattern: "POST /v1/drains", target: "/v1/drains", body: json.RawMessage(body)}
		if w, _ := d.send(granted{Role: access.Operator, Only: shop}, e); w.Code != want {
			t.Errorf("%s: status %d, want %d: %s", body, w.Code, want, w.Body)
		}
	}
}

// tableAgent is a fake that judges requests with the real table, and has all methods that the examples reach.
type tableAgent struct{ *fake }

func (a *tableAgent) Plan(_ context.Context, p api.Proposal) (api.Plan, error) {
	after, err := a.view.Table.Apply(p.Changes...)
	switch {
	case p.Replace != nil:
		after, err = p.Replace.Table()
	case p.Drain != nil:
		err = p.Drain.Validate()
	}
	return impact.Of(impact.TableOnly(a.view.Table), impact.TableOnly(after)), cmp.Or(a.ask("plan"), err)
}

func (a *tableAgent) Write(ctx context.Context, w api.Write) (api.WriteResult, error) {
	plan, err := a.Plan(ctx, api.Proposal{Changes: w.Changes, Replace: w.Replace})
	return api.WriteResult{Warnings: plan.Warnings}, err
}

func (a *tableAgent) DrainServer(ctx context.Context, d ipvs.Drain) (api.DrainResult, error) {
	_, err := a.Plan(ctx, api.Proposal{Drain: &d})
	return api.DrainResult{}, err
}

func (a *tableAgent) DrainServers(ctx context.Context, d ipvs.Drain, _ machine.Servers, _ bool) (api.DrainResult, error) {
	return a.DrainServer(ctx, d)
}

func (a *tableAgent) PlanRestore(context.Context, api.Restore) (api.RestorePlan, error) {
	return api.RestorePlan{}, a.ask("plan a restore")
}

func (a *tableAgent) Restore(context.Context, api.Write, api.Restore) (api.WriteResult, error) {
	return api.WriteResult{}, a.ask("restore")
}

func (a *tableAgent) Forget(context.Context, api.ForgetRequest) (api.Forgotten, error) {
	return api.Forgotten{}, a.ask("forget")
}

func (a *tableAgent) RunHooks(context.Context, api.HookRequest) ([]api.HookRun, error) {
	return nil, a.ask("hooks")
}

func (a *tableAgent) RepairMember(context.Context, string, string) error { return a.ask("repair") }
func (a *tableAgent) Recover(context.Context, string, bool) error        { return a.ask("recover") }
func (a *tableAgent) HoldTurn() (func(), error)                          { return func() {}, a.ask("turn") }
