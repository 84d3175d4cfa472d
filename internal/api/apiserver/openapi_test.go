package apiserver

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"sort"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func loadOpenAPI(t *testing.T) *openapi3.T {
	t.Helper()
	doc, err := openapi3.NewLoader().LoadFromData(openAPI)
	if err != nil {
		t.Fatal(err)
	}
	if err := doc.Validate(t.Context()); err != nil {
		t.Fatal(err)
	}
	return doc
}

// TestOpenAPIHasEveryRoute compares the paths with the routes of the server.
func TestOpenAPIHasEveryRoute(t *testing.T) {
	var want, got []string
	for pattern := range NewServer(nil, nil).routes() {
		want = append(want, pattern)
	}
	for path, item := range loadOpenAPI(t).Paths.Map() {
		for method := range item.Operations() {
			got = append(got, method+" "+path)
		}
	}
	sort.Strings(want)
	sort.Strings(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("openapi.yaml has other routes than the server (-server +openapi.yaml)\n%s", diff)
	}
}

// TestOpenAPISchemas compares the properties of each schema, their types, and which of them are always present,
// with the Go types.
func TestOpenAPISchemas(t *testing.T) {
	doc := loadOpenAPI(t)
	types := map[string]reflect.Type{
		"Table":        reflect.TypeFor[ipvs.Document](),
		"VIP":          reflect.TypeFor[ipvs.VIP](),
		"Timeouts":     reflect.TypeFor[ipvs.Timeouts](),
		"Service":      reflect.TypeFor[ipvs.Service](),
		"Persistence":  reflect.TypeFor[ipvs.Persistence](),
		"Destination":  reflect.TypeFor[ipvs.Destination](),
		"Tunnel":       reflect.TypeFor[ipvs.TunnelOptions](),
		"Check":        reflect.TypeFor[ipvs.Check](),
		"TCPCheck":     reflect.TypeFor[ipvs.TCPCheck](),
		"TLSCheck":     reflect.TypeFor[ipvs.TLSCheck](),
		"HTTPCheck":    reflect.TypeFor[ipvs.HTTPCheck](),
		"GRPCCheck":    reflect.TypeFor[ipvs.GRPCCheck](),
		"DNSCheck":     reflect.TypeFor[ipvs.DNSCheck](),
		"UDPCheck":     reflect.TypeFor[ipvs.UDPCheck](),
		"SMTPCheck":    reflect.TypeFor[ipvs.SMTPCheck](),
		"ExecCheck":    reflect.TypeFor[ipvs.ExecCheck](),
		"Health":       reflect.TypeFor[ipvs.Health](),
		"Change":       reflect.TypeFor[ipvs.Change](),
		"Daemon":       reflect.TypeFor[ipvs.Daemon](),
		"WriteResult":  reflect.TypeFor[api.WriteResult](),
		"Difference":   reflect.TypeFor[ipvs.Difference](),
		"Revision":     reflect.TypeFor[api.Revision](),
		"TableChange":  reflect.TypeFor[api.TableChange](),
		"Proposal":     reflect.TypeFor[api.Proposal](),
		"Plan":         reflect.TypeFor[api.Plan](),
		"VIPChange":    reflect.TypeFor[api.VIPChange](),
		"Warning":      reflect.TypeFor[api.Warning](),
		"PendingNode":  reflect.TypeFor[api.PendingNode](),
		"Status":       reflect.TypeFor[api.Status](),
		"NodeStatus":   reflect.TypeFor[api.NodeStatus](),
		"ObjectError":  reflect.TypeFor[api.ObjectError](),
		"Events":       reflect.TypeFor[api.Events](),
		"Event":        reflect.TypeFor[api.Event](),
		"Step":         reflect.TypeFor[api.Step](),
		"SilentNode":   reflect.TypeFor[api.SilentNode](),
		"Member":       reflect.TypeFor[api.Member](),
		"HealthReport": reflect.TypeFor[api.HealthReport](),
		"HealthCount":  reflect.TypeFor[api.HealthCount](),
		"ServerHealth": reflect.TypeFor[api.ServerHealth](),
		"Probe":        reflect.TypeFor[api.Probe](),

		"ServicesReport":   reflect.TypeFor[api.ServicesReport](),
		"ServiceState":     reflect.TypeFor[api.ServiceState](),
		"DestinationState": reflect.TypeFor[api.DestinationState](),
		"ServerTotals":     reflect.TypeFor[api.ServerTotals](),
		"LastCheck":        reflect.TypeFor[api.LastCheck](),

		"BackupInfo":   reflect.TypeFor[api.BackupInfo](),
		"Restored":     reflect.TypeFor[api.Restored](),
		"RestoredItem": reflect.TypeFor[api.RestoredItem](),
		"RestorePlan":  reflect.TypeFor[api.RestorePlan](),

		"VIPState":       reflect.TypeFor[api.VIPState](),
		"Outages":        reflect.TypeFor[api.Outages](),
		"RecordedOutage": reflect.TypeFor[api.RecordedOutage](),
		"Timeline":       reflect.TypeFor[api.Timeline](),
		"Period":         reflect.TypeFor[api.Period](),
		"ChangeLines":    reflect.TypeFor[api.ChangeLines](),
		"Tracked":        reflect.TypeFor[api.Tracked](),

		"ProbeResult": reflect.TypeFor[api.ProbeResult](),
		"ProbeStep":   reflect.TypeFor[api.ProbeStep](),

		"ConnectionStatus": reflect.TypeFor[api.ConnectionStatus](),
		"Repaired":         reflect.TypeFor[api.Repaired](),
		"MemberSettings":   reflect.TypeFor[api.MemberSettings](),
		"MemberConfigured": reflect.TypeFor[api.MemberConfigured](),
		"Drain":            reflect.TypeFor[ipvs.Drain](),
		"DrainRequest":     reflect.TypeFor[ipvs.Drain](),
		"DrainedServer":    reflect.TypeFor[api.DrainedServer](),
		"DrainResult":      reflect.TypeFor[api.DrainResult](),
		"Connections":      reflect.TypeFor[api.Connections](),
		"GroupStatus":      reflect.TypeFor[api.GroupStatus](),
		"GroupShare":       reflect.TypeFor[api.GroupShare](),
		"Reloaded":         reflect.TypeFor[api.Reloaded](),
		"Whoami":           reflect.TypeFor[api.Whoami](),
		"Token":            reflect.TypeFor[api.Token](),
		"NewToken":         reflect.TypeFor[api.NewToken](),
		"CreatedToken":     reflect.TypeFor[api.CreatedToken](),
		"Why":              reflect.TypeFor[api.Why](),
		"WhyService":       reflect.TypeFor[api.WhyService](),
		"Cause":            reflect.TypeFor[api.Cause](),
		"Problem":          reflect.TypeFor[api.Problem](),
		"FieldError":       reflect.TypeFor[api.FieldError](),
	}
	// Responses; requests may omit defaults.
	answers := []string{"VIPState", "Timeline", "Outages", "RecordedOutage", "Period", "ChangeLines", "Tracked", "BackupInfo", "Restored", "RestoredItem", "RestorePlan", "WriteResult", "Revision", "TableChange", "Difference", "PendingNode", "Status", "NodeStatus", "ConnectionStatus", "Repaired", "ObjectError", "Events", "Event", "Step", "SilentNode", "HealthReport", "HealthCount", "ServerHealth", "ServicesReport", "ServiceState", "DestinationState", "ServerTotals", "LastCheck", "ProbeResult", "ProbeStep", "Member", "DrainedServer", "DrainResult", "Connections", "Why", "WhyService", "Cause", "Whoami", "Token", "CreatedToken", "Problem", "FieldError", "Daemon"}
	for name, typ := range types {
		schema := doc.Components.Schemas[name]
		if schema == nil {
			t.Errorf("openapi.yaml lacks the schema %s", name)
			continue
		}
		always := []string{}
		fields := map[string]bool{}
		for _, field := range reflect.VisibleFields(typ) {
			tag, options, _ := strings.Cut(field.Tag.Get("json"), ",")
			if tag == "-" || field.Anonymous {
				continue
			}
			fields[tag] = true
			if options == "" {
				always = append(always, tag)
			}
			if schema.Value.Properties[tag] == nil {
				t.Errorf("schema %s lacks %s", name, tag)
			}
		}
		for property := range schema.Value.Properties {
			if !fields[property] {
				t.Errorf("schema %s has %s, %s does not", name, property, typ)
			}
		}
		if slices.Contains(answers, name) {
			required := slices.Sorted(slices.Values(schema.Value.Required))
			sort.Strings(always)
			if diff := cmp.Diff(always, required); diff != "" {
				t.Errorf("schema %s: required (-%s +openapi.yaml)\n%s", name, typ, diff)
			}
		}
	}
	var kinds []string
	for _, kind := range api.Kinds() {
		kinds = append(kinds, string(kind))
	}
	var listed []string
	for _, v := range doc.Components.Schemas["Problem"].Value.Properties["type"].Value.Enum {
		listed = append(listed, v.(string))
	}
	sort.Strings(listed)
	if diff := cmp.Diff(kinds, listed); diff != "" {
		t.Errorf("the problem types (-code +openapi.yaml)\n%s", diff)
	}
}

// TestOpenAPIAnswers validates real responses against the schemas.
func TestOpenAPIAnswers(t *testing.T) {
	doc := loadOpenAPI(t)
	agent := newFake(t)
	handler := NewServer(agent, nil).handler(anyone)
	tests := []struct{ method, path, template, body string }{
		{"GET", "/v1/table", "", ""},
		{"PUT", "/v1/table", "", tableJSON},
		{"PUT", "/v1/table", "", "{"},
		{"POST", "/v1/changes", "", `{"changes":[{"op":"delete-service","key":"tcp://10.9.0.1:80"}]}`},
		{"POST", "/v1/changes", "", `{"changes":[]}`},
		{"GET", "/v1/history", "", ""},
		{"GET", "/v1/history/13", "/v1/history/{revision}", ""},
		{"GET", "/v1/history/x", "/v1/history/{revision}", ""},
		{"POST", "/v1/history/12/rollback", "/v1/history/{revision}/rollback", `{}`},
		{"POST", "/v1/history/12/rollback", "/v1/history/{revision}/rollback", `{"changes":[]}`},
		{"POST", "/v1/history/13/confirm", "/v1/history/{revision}/confirm", ""},
		{"GET", "/v1/status", "", ""},
		{"GET", "/v1/vips", "", ""},
		{"GET", "/v1/outages", "", ""},
		{"GET", "/v1/timeline", "", ""},
		{"GET", "/v1/events?node=d1&limit=7", "/v1/events", ""},
		{"GET", "/v1/events?limit=0", "/v1/events", ""},
		{"GET", "/v1/health", "", ""},
		{"GET", "/v1/health?service=tcp%3A%2F%2F10.9.0.100%3A80", "/v1/health", ""},
		{"GET", "/v1/health?service=x", "/v1/health", ""},
		{"GET", "/v1/services", "", ""},
		{"GET", "/v1/services?service=web", "/v1/services", ""},
		{"GET", "/v1/services?limit=0", "/v1/services", ""},
		{"POST", "/v1/probe", "", `{"check":"web","address":"10.9.0.21:80","definition":{"http":{}}}`},
		{"POST", "/v1/probe", "", `{"check":"web","address":"10.9.0.21:80","definition":{}}`},
		{"GET", "/v1/members", "", ""},
		{"DELETE", "/v1/members/d9", "/v1/members/{node}", ""},
		{"DELETE", "/v1/members/nobody", "/v1/members/{node}", ""},
		{"PATCH", "/v1/members/d9", "/v1/members/{node}", `{"drained":true}`},
		{"PATCH", "/v1/members/d9", "/v1/members/{node}", `{}`},
		{"POST", "/v1/members/d9/replace", "/v1/members/{node}/replace", ""},
		{"GET", "/v1/drains", "", ""},
		{"POST", "/v1/drains", "", `{"address":"10.9.0.21","port":80,"service":"tcp://10.9.0.1:80","reason":"x"}`},
		{"POST", "/v1/drains", "", `{}`},
		{"DELETE", "/v1/drains?address=10.9.0.21", "/v1/drains", ""},
		{"GET", "/v1/drains/connections?address=10.9.0.21&port=80", "/v1/drains/connections", ""},
		{"GET", "/v1/drains/connections?port=80", "/v1/drains/connections", ""},
		{"GET", "/v1/why?client=10.9.0.51&service=tcp%3A%2F%2F10.9.0.100%3A80", "/v1/why", ""},
		{"GET", "/v1/why?service=x", "/v1/why", ""},
		{"POST", "/v1/transfer?to=d2", "/v1/transfer", ""},
		{"POST", "/v1/reconcile", "", ""},
		{"GET", "/v1/whoami", "", ""},
		{"GET", "/v1/tokens", "", ""},
		{"POST", "/v1/tokens", "", `{"name":"ci","role":"operator","only":["10.9.0.64/26"],"addresses":["d1:7402"]}`},
		{"POST", "/v1/tokens", "", `{"name":"ci","role":"read","addresses":["d1"]}`},
		{"DELETE", "/v1/tokens/ci", "/v1/tokens/{name}", ""},
	}
	for _, tt := range tests {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), tt.method, tt.path, strings.NewReader(tt.body)))
		template := tt.template
		if template == "" {
			template = tt.path
		}
		responses := doc.Paths.Find(template).GetOperation(tt.method).Responses
		response := responses.Status(w.Code)
		if response == nil {
			response = responses.Default()
		}
		if w.Code == http.StatusNoContent {
			continue
		}
		body, err := io.ReadAll(w.Body)
		if err != nil {
			t.Fatal(err)
		}
		content := response.Value.Content[w.Header().Get("Content-Type")]
		if content == nil {
			t.Errorf("%s %s: an answer of type %q", tt.method, tt.path, w.Header().Get("Content-Type"))
			continue
		}
		var v any
		if err := json.Unmarshal(body, &v); err != nil {
			t.Fatalf("%s %s: %v: %s", tt.method, tt.path, err, body)
		}
		if err := content.Schema.Value.VisitJSON(v); err != nil {
			t.Errorf("%s %s: %v", tt.method, tt.path, err)
		}
	}
}
