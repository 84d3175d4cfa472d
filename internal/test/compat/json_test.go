package compat_test

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestCompatFactsOfJSON covers every field of the API's types, including those that only a fault brings out. The tests
// of routes and commands check which of these types is sent where.
func TestCompatFactsOfJSON(t *testing.T) {
	w := typeWalk{compat.Facts{}, map[reflect.Type]bool{}}
	for _, v := range []any{api.Problem{}, api.CreatedToken{}, api.Write{}, api.Probe{}, api.NewToken{}, api.MemberSettings{}, ipvs.VIP{}} {
		w.describe(reflect.TypeOf(v))
	}
	for m := range reflect.TypeFor[*apiclient.Client]().Methods() {
		if m.Type.NumOut() == 2 && !slices.Contains([]string{"Table", "CreateToken", "RoundTrip"}, m.Name) { // these convert the response
			w.describe(m.Type.Out(0))
		}
	}
	w.facts.Check(t, "json.txt")
}

type typeWalk struct {
	facts compat.Facts
	seen  map[reflect.Type]bool
}

// describe returns the JSON form of t, and adds the fields of the structs in it to the facts.
func (w typeWalk) describe(t reflect.Type) string {
	switch kind := t.Kind(); {
	case kind == reflect.Pointer:
		return w.describe(t.Elem())
	case t.Implements(reflect.TypeFor[json.Marshaler]()):
		return t.String() // the output of get shows the form of those in a table
	case t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return "string"
	case kind == reflect.Slice, kind == reflect.Array:
		return "list of " + w.describe(t.Elem())
	case kind == reflect.Map:
		return "map of " + w.describe(t.Elem())
	case kind >= reflect.Int && kind <= reflect.Uint64:
		return "integer"
	case kind != reflect.Struct:
		return kind.String()
	case w.seen[t]:
		return t.String()
	}
	w.seen[t] = true
	for _, f := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if !f.IsExported() || name == "-" || f.Anonymous && name == "" {
			continue
		}
		field, form := t.String()+" ."+cmp.Or(name, f.Name), w.describe(f.Type)
		if strings.Contains(options, "string") {
			form = "string"
		}
		w.facts.Add("%s: %s", field, form)
		if !strings.Contains(options, "omit") {
			w.facts.Add("%s: always present", field)
		}
	}
	return t.String()
}

// whole is the depth of a document that does not vary between runs.
const whole = 100

// addShape adds the paths and types in a JSON document, down to depth nested objects.
func addShape(t *testing.T, facts compat.Facts, name string, data []byte, depth int) {
	t.Helper()
	var walk func(path string, v any, depth int)
	walk = func(path string, v any, depth int) {
		kind := strings.Replace(fmt.Sprintf("%T", v), "float64", "number", 1)
		switch v := v.(type) {
		case nil:
			return
		case map[string]any:
			kind = "object"
			for key, inner := range v {
				if depth > 0 && !transient[key] {
					walk(path+"."+key, inner, depth-1)
				}
			}
		case []any:
			kind = "list"
			for _, inner := range v {
				if depth > 0 {
					walk(path+"[]", inner, depth)
				}
			}
		}
		facts.Add("%s: %s %s", name, cmp.Or(path, "."), kind)
	}
	var v any
	if err := json.Unmarshal(data, &v); err != nil {
		t.Errorf("%s: %v: %s", name, err, data)
	}
	walk("", v, depth)
}

// transient has the fields whose presence depends on timing. TestCompatFactsOfJSON covers them.
var transient = map[string]bool{"serving": true, "share": true, "time": true, "total_ms": true}

func TestCompatFactsOfWebhooks(t *testing.T) {
	t.Parallel()
	active := make(chan compat.Facts, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), `:"active"`) {
			facts := compat.Facts{}
			addShape(t, facts, r.Method+" "+r.Header.Get("Content-Type"), body, whole)
			select {
			case active <- facts:
			default:
			}
		}
	}))
	t.Cleanup(server.Close)
	n := newNode(t)
	n.cfg.Notify = []string{server.URL}
	n.start()
	select {
	case facts := <-active:
		facts.Check(t, "webhooks.txt")
	case <-time.After(patience):
		t.Fatal(`no event of the kind "active" was posted`)
	}
}
