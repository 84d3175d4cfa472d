package compat_test

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// eachSchema visits the named schemas of openapi.yaml and those inside them. A path is like Status.faults[].
func eachSchema(t *testing.T, visit func(path string, s *openapi3.SchemaRef)) {
	doc, err := openapi3.NewLoader().LoadFromFile("../../../api/openapi.yaml")
	must(t, err)

	var walk func(path string, s *openapi3.SchemaRef)
	walk = func(path string, s *openapi3.SchemaRef) {
		if s == nil {
			return
		}
		visit(path, s)
		if s.Ref != "" { // it is visited under its own name
			return
		}

		for name, property := range s.Value.Properties {
			walk(path+"."+name, property)
		}
		walk(path+"[]", s.Value.Items)
		walk(path+".NAME", s.Value.AdditionalProperties.Schema)
		for _, form := range s.Value.OneOf {
			walk(path, form)
		}
	}
	for name, s := range doc.Components.Schemas {
		walk(name, s)
	}
}

// TestCompatFactsOfJSON covers every field that openapi.yaml shows, including those that only a fault brings out. The
// tests of routes and commands check which of these objects is sent where.
func TestCompatFactsOfJSON(t *testing.T) {
	facts := compat.Facts{}
	eachSchema(t, func(path string, s *openapi3.SchemaRef) {
		if s.Ref != "" {
			facts.Add("%s: %s", path, strings.TrimPrefix(s.Ref, "#/components/schemas/"))
			return
		}

		for _, kind := range s.Value.Type.Slice() {
			facts.Add("%s: %s", path, kind)
		}
		for _, value := range s.Value.Enum {
			facts.Add("%s: may be %v", path, value)
		}
		for _, name := range s.Value.Required {
			facts.Add("%s.%s: always present", path, name)
		}
	})
	facts.Check(t, "json.txt")
}

// TestCompatDocumentedFieldsExist ties those facts to the code: a field must not vanish while openapi.yaml still shows it.
func TestCompatDocumentedFieldsExist(t *testing.T) {
	objects := map[reflect.Type][]string{}
	for _, v := range []any{ // no method of the client leads to these
		api.Problem{},
		api.CreatedToken{},
		api.Write{},
		api.Reloaded{},
		api.HookRequest{},
		api.HookRun{},
		api.Forgotten{},
		ipvs.VIP{},
		ipvs.Route{},
		ipvs.Rule{},
	} {
		addObjects(objects, reflect.TypeOf(v))
	}
	for method := range reflect.TypeFor[*apiclient.Client]().Methods() {
		for _, inner := range slices.Concat(slices.Collect(method.Type.Ins()), slices.Collect(method.Type.Outs())) {
			addObjects(objects, inner)
		}
	}

	eachSchema(t, func(path string, s *openapi3.SchemaRef) {
		// These two encode themselves. The facts of keys and of the output of get cover them.
		if s.Ref != "" || path == "Sync" || path == "Group" {
			return
		}

		shown := slices.Sorted(maps.Keys(s.Value.Properties))
		for _, fields := range objects {
			if !slices.ContainsFunc(shown, func(name string) bool { return !slices.Contains(fields, name) }) {
				return
			}
		}
		t.Errorf("openapi.yaml gives %s the fields %v, but no type of the API has them all", path, shown)
	})
}

// addObjects adds the names of the JSON fields of each struct in t.
func addObjects(objects map[reflect.Type][]string, t reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		addObjects(objects, t.Elem())
	case reflect.Struct:
		if _, seen := objects[t]; seen {
			return
		}

		objects[t] = nil
		for _, field := range reflect.VisibleFields(t) {
			if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" && name != "-" {
				objects[t] = append(objects[t], name)
				addObjects(objects, field.Type)
			}
		}
	}
}
