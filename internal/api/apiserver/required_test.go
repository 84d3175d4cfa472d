package apiserver

import (
	"fmt"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// without yields the path of each field in the JSON value v, and a copy of v that lacks the field.
func without(v any) iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		switch v := v.(type) {
		case map[string]any:
			for name, field := range v {
				rest := maps.Clone(v)
				delete(rest, name)
				yield("."+name, rest)

				for path, less := range without(field) {
					rest[name] = less
					yield("."+name+path, rest)
				}
			}
		case []any:
			for i, item := range v {
				for path, less := range without(item) {
					yield(fmt.Sprintf("[%d]%s", i, path), slices.Concat(v[:i], []any{less}, v[i+1:]))
				}
			}
		}
	}
}

// names reports whether p says that the field at path is missing, alone or as one of several alternatives.
func names(p api.Problem, path string) bool {
	object, field := path[:strings.LastIndex(path, ".")+1], path[strings.LastIndex(path, ".")+1:]
	return slices.ContainsFunc(p.Errors, func(e api.FieldError) bool {
		fields, inObject := strings.CutPrefix(e.Field, object)
		return inObject && slices.Contains(strings.Split(fields, " or "), field) && strings.Contains(p.Detail, e.Field+" is missing")
	})
}

// TestOpenAPIRequiredFields leaves out each field and each parameter of each example. The server must miss exactly those that
// openapi.yaml requires.
func TestOpenAPIRequiredFields(t *testing.T) {
	d := newDescribed(t)
	check := func(path string, e example, refusal error) {
		d.agent.asked = nil
		w, p := d.send(admin, e)

		switch {
		case path == "replace.services": // see TestFormerRequestsStillSucceed
		case strings.HasSuffix(path, ".persistence.timeout") && w.Code == http.StatusOK: // the same
		case refusal != nil && (w.Code != http.StatusBadRequest || !names(p, path) || len(d.agent.asked) > 0):
			t.Errorf("%s without %s: status %d, %s, after asking for %q", e.name, path, w.Code, w.Body, d.agent.asked)
		case refusal == nil && slices.ContainsFunc(p.Errors, func(f api.FieldError) bool { return f.Field == path || e.body != nil }):
			// OpenAPI cannot say that a query needs one of two parameters.
			t.Errorf("%s without %s fits openapi.yaml, but gets %s", e.name, path, w.Body)
		}
	}

	for _, e := range d.examples() {
		for path, body := range without(e.body) {
			check(path[1:], example{e.name, e.pattern, e.target, body}, d.content(e.pattern).Schema.Value.VisitJSON(body))
		}

		path, text, _ := strings.Cut(e.target, "?")
		query, _ := url.ParseQuery(text)
		for name := range query {
			rest := maps.Clone(query)
			rest.Del(name)
			less := example{e.name, e.pattern, path + "?" + rest.Encode(), e.body}
			check(name, less, d.validate(less))
		}
	}
}

// TestExamplesHaveEveryRequirement makes sure that TestOpenAPIRequiredFields meets each schema of a request that requires a field.
func TestExamplesHaveEveryRequirement(t *testing.T) {
	d := newDescribed(t)
	where, met := map[*openapi3.Schema]string{}, map[*openapi3.Schema]bool{}

	var visit func(path string, ref *openapi3.SchemaRef, v any)
	visit = func(path string, ref *openapi3.SchemaRef, v any) {
		if ref == nil {
			return
		}
		s := ref.Value
		if name, ok := strings.CutPrefix(ref.Ref, "#/components/schemas/"); ok {
			s = d.doc.Components.Schemas[name].Value // a reference with a description is a copy
		}
		object, _ := v.(map[string]any)
		list, _ := v.([]any)
		if len(s.Required)+len(s.AnyOf) > 0 {
			where[s], met[s] = path, met[s] || object != nil && s.VisitJSON(v) == nil
		}

		for _, form := range s.OneOf {
			visit(path, form, v)
		}
		for name, field := range s.Properties {
			visit(path+"."+name, field, object[name])
		}
		for _, item := range slices.Concat(list, []any{nil}) {
			visit(path+"[]", s.Items, item)
		}
		for _, field := range append(slices.Collect(maps.Values(object)), nil) {
			visit(path+".NAME", s.AdditionalProperties.Schema, field)
		}
	}
	for _, e := range d.examples() {
		if _, isJSON := e.body.(map[string]any); isJSON {
			visit(e.pattern+" ", d.content(e.pattern).Schema, e.body)
		}
	}

	for s, path := range where {
		if !met[s] {
			t.Errorf("no example has an object such as %s", path)
		}
	}
}

func TestFormerRequestsStillSucceed(t *testing.T) {
	d := newDescribed(t)
	for _, tt := range []struct{ pattern, body string }{
		{postPlan, `{"replace": {}}`},
		{postPlan, `{"replace": {"services": null}, "changes": null, "drain": null}`},
		{putTable, `{"Services": [{"SERVICE": "fwmark://7", "persistence": {}, "destinations": null}], "vips": null, "groups": null}`},
		{"POST /v1/changes", `{"changes": [{"service": {}, "destination": {}, "Op": "delete-service", "key": "tcp://10.9.0.100:80"}]}`},
		{"POST /v1/changes", `{"changes": [{"op": "set-groups", "groups": {}}, {"op": "set-sync", "sync": {}}, {"op": "set-vips", "vips": []}]}`},
		{putTable, `{"services": [{"service": "fwmark://7", "persistence": {"netmask": "255.255.255.255", "prefix": 0}}]}`},
		{"PATCH /v1/members/{node}", `{"drained": false}`},
		{"PATCH /v1/members/{node}", `{"drained": null, "preference": 0}`},
	} {
		_, target, _ := strings.Cut(tt.pattern, " ")
		if w, _ := d.send(admin, example{pattern: tt.pattern, target: target, body: []byte(tt.body)}); w.Code != http.StatusOK {
			t.Errorf("%s %s: status %d, %s", tt.pattern, tt.body, w.Code, w.Body)
		}
	}
}

func TestMissingFields(t *testing.T) {
	d := newDescribed(t)
	many := `{"changes": [{}` + strings.Repeat(", {}", 99) + "]}"
	for body, want := range map[string]struct {
		count int
		says  string
	}{
		``:                                     {1, "changes is missing"},
		`{"changes": [{"op": "set-service"}]}`: {2, "changes[0].service is missing"},
		`{"changes": [{"op": "set-sync", "sync": null}]}`:         {1, "changes[0].sync is missing"},
		`{"changes": [{"op": "", "key": "fwmark://7"}]}`:          {1, "changes[0].op is missing"},
		`{"changes": [{"op": "delete-service", "key": ""}]}`:      {1, "changes[0].key is missing"},
		`{"changes": [{"op": "delete-service", "kye": "x"}]}`:     {1, `unknown field "kye"`},
		`{"changes": [{"op": "set-groups", "groups": {"A":{}}}]}`: {1, "changes[0].groups.A.vips is missing"},
		`{"changes": [{"op": "set-service", "service": "web"}]}`:  {1, "changes.0.service of type object"},
		`{"changes": [{"op": "delete-service"`:                    {0, "unexpected EOF"},
		`{"changes": ` + strings.Repeat("[", 20000):               {0, "request body"},
		many: {maxMissing, "changes[19].op is missing"},
	} {
		w, p := d.send(admin, example{pattern: "POST /v1/changes", target: "/v1/changes", body: []byte(body)})
		if w.Code != http.StatusBadRequest || len(p.Errors) != want.count || !strings.Contains(p.Detail, want.says) {
			t.Errorf("%.80s: status %d, %s; want %+v", body, w.Code, w.Body, want)
		}
	}
}
