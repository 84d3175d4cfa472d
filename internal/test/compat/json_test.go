package compat_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
)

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
