package compat_test

import (
	"bufio"
	"bytes"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// requests run in this order. REVISION is that of the table, and SERVER its healthy real server.
var requests = []string{
	"GET /v1/table?stale=true&timeout=1m",
	"GET /v1/service?key=tcp://192.0.2.100:80",
	"GET /v1/service?key=fwmark://9",
	"GET /v1/services?match=web&limit=1&trouble=false&sort=connections",
	"GET /v1/services?service=web",
	"GET /v1/health?service=tcp://192.0.2.100:80",
	"GET /v1/why?client=192.0.2.50&service=tcp://192.0.2.100:80",
	"GET /v1/events?node=dev&limit=5",
	"GET /v1/status",
	"GET /v1/members",
	"GET /v1/whoami",
	"GET /metrics?scope=service&service=192.0.2.100",
	"GET /livez",
	`POST /v1/probe {"check": "web", "address": "SERVER"}`,
	`POST /v1/drains {"address": "192.0.2.22", "port": 80, "service": "tcp://192.0.2.100:80"}`,
	"GET /v1/drains",
	"GET /v1/drains/connections?address=192.0.2.22&port=80&service=tcp://192.0.2.100:80",
	"DELETE /v1/drains?address=192.0.2.22&port=80&service=tcp://192.0.2.100:80",
	`POST /v1/tokens {"name": "ci", "role": "read", "addresses": ["127.0.0.1:7402"]}`,
	"GET /v1/tokens",
	"DELETE /v1/tokens/ci",
	`PATCH /v1/members/dev {"preference": 70}`,
	"DELETE /v1/members/nobody",
	"POST /v1/members/nobody/replace",
	"POST /v1/transfer?to=nobody",
	"POST /v1/reconcile",
	`POST /v1/changes?wait=all&confirm=1h&message=why {"changes": [{"op": "delete-service", "key": "udp://[2001:db8::100]:5060"}]}`,
	"GET /v1/history",
	"GET /v1/history/REVISION",
	"POST /v1/history/REVISION/confirm",
	"POST /v1/history/REVISION/rollback {}",
	`PUT /v1/table {"services": []}`,
	`PUT /v1/table?allow_deletes=9&only=192.0.2.0/24 {"services": []}`,
}

func TestCompatFactsOfRoutes(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	t.Parallel()
	n, server := servingNode(t)
	facts := compat.Facts{}
	addOperations(n, facts)
	addStream(n, facts)
	for _, request := range requests {
		words := strings.Fields(request)
		name := words[0] + " " + words[1]
		request = strings.NewReplacer("SERVER", server, "REVISION", n.revision()).Replace(request)
		target, err := url.Parse(words[1])
		must(t, err)
		for parameter := range target.Query() { // the server would ignore one that it no longer knows
			if r, _ := n.send(strings.Replace(request, parameter+"=", parameter+"=%00", 1)); r.StatusCode >= 400 {
				facts.Add("%s: status %d with a bad %s", name, r.StatusCode, parameter)
			}
		}
		r, body := n.send(request)
		facts.Add("%s: status %d", name, r.StatusCode)
		for header := range r.Header {
			if header == "Etag" || strings.HasPrefix(header, "Ipvs-Ha-") {
				facts.Add("%s: header %s", name, header)
			}
		}
		if kind := r.Header.Get("Content-Type"); strings.HasSuffix(kind, "json") {
			facts.Add("%s: %s", name, kind)
			addShape(t, facts, name, body, 1)
		}
	}
	const put = `PUT /v1/table {"services": [{"service": "fwmark://7"}]}`
	r, _ := n.send(put, "If-Match", `"1"`)
	facts.Add("PUT /v1/table with an old If-Match: status %d", r.StatusCode)
	n.send(put, "Idempotency-Key", "once")
	_, body := n.send(put, "Idempotency-Key", "once")
	addShape(t, facts, "PUT /v1/table with a repeated Idempotency-Key", body, 1)
	facts.Check(t, "routes.txt")
}

func (n *node) revision() string {
	n.t.Helper()
	r, _ := n.send("GET /v1/table")
	return strings.Trim(r.Header.Get("ETag"), `"`)
}

// addOperations adds the documented operations that the server really has.
func addOperations(n *node, facts compat.Facts) {
	doc, err := openapi3.NewLoader().LoadFromData(n.ok("GET /v1/openapi.yaml"))
	must(n.t, err)
	for path, item := range doc.Paths.Map() {
		for method, operation := range item.Operations() {
			r, err := n.open(method + " " + path + "?timeout=bad") // which is refused before it has an effect
			must(n.t, err)
			r.Body.Close()
			if r.StatusCode == http.StatusNotFound {
				continue
			}
			facts.Add("%s %s: exists", method, path)
			for _, p := range append(operation.Parameters, item.Parameters...) {
				facts.Add("%s %s: documents %s parameter %s", method, path, p.Value.In, p.Value.Name)
			}
		}
	}
}

func addStream(n *node, facts compat.Facts) {
	for _, only := range []string{"event", "status", "services"} {
		request := "GET /v1/stream?only=" + only
		r, err := n.open(request)
		must(n.t, err)
		kind := ""
		for lines := bufio.NewScanner(r.Body); lines.Scan(); {
			if name, ok := strings.CutPrefix(lines.Text(), "event: "); ok {
				kind = name
			}
			data, ok := bytes.CutPrefix(lines.Bytes(), []byte("data: "))
			if ok && kind != "problem" && (only != "event" || bytes.Contains(data, []byte(`:"active"`))) {
				addShape(n.t, facts, request+", message "+kind, data, 1)
				break
			}
		}
		r.Body.Close()
	}
}
