package cli

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiserver"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const tableWithValues = `checks:
  web: {http: {path: /healthz, host: shop.example.org, body: ready, headers: {X-Key: k}, tls: {ca: own}, md5: 0123456789abcdef0123456789abcdef}}
  redis: {tcp: {send: PING, expect: PONG}}
  radius: {udp: {send: hello}}
  sql: {exec: {run: sql, args: [shop]}}
  plain: {http: {}}
services: [{service: "tcp://10.9.0.100:80", checks: [web], destinations: ["10.9.0.21:80"]}]
`

// readSocket serves the agent of c to users without rights, and returns the flag for that.
func (c *cli) readSocket() string {
	path := api.ReadSocket(c.socket)
	ctx, cancel := context.WithCancel(c.t.Context())
	done := make(chan error, 1)
	go func() { done <- apiserver.NewServer(c.agent, nil).RunRead(ctx, path) }()
	c.t.Cleanup(func() { cancel(); <-done })
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if _, err := os.Stat(path); err == nil {
			break
		}
	}
	return "--api=unix://" + path
}

// refusesWithheld checks that nothing takes text as a table.
func (c *cli) refusesWithheld(text string) {
	c.t.Helper()
	writes := len(c.agent.writes)
	for _, command := range []string{"apply", "validate", "plan"} {
		if _, errOut, code := c.run(text, command, "-f", "-"); code != 1 || !strings.Contains(errOut, "checks.web: has (withheld)") || !strings.Contains(errOut, "sudo ipvs-ha get") {
			c.t.Errorf("%s: exit %d, %s\n%s", command, code, errOut, text)
		}
	}
	if len(c.agent.writes) > writes {
		c.t.Errorf("the agent has got a write")
	}
}

func TestReadersTableIsNeverApplied(t *testing.T) {
	c := newCLI(t)
	c.must(tableWithValues, "apply", "-f", "-")
	reader := c.readSocket()
	if _, errOut, _ := c.run("", "get"); errOut != "" {
		t.Errorf("root is told: %s", errOut)
	}
	var text string
	for _, format := range []string{"yaml", "json"} {
		out, errOut, code := c.run("", "get", "-o", format, reader)
		if text = out; code != 0 || !strings.Contains(errOut, "withheld (radius, redis, sql") || strings.Contains(errOut, "plain") {
			t.Errorf("get -o %s: exit %d, %s", format, code, errOut)
		}
		c.refusesWithheld(text)
		c.refusesWithheld(strings.Replace(text, "/(withheld)", "/new", 1)) // the other values would be lost
	}
	if err := json.Unmarshal([]byte(text), new(ipvs.Table)); err != nil {
		t.Errorf("a program cannot read the table: %v", err)
	}

	// Older clients, and curl, leave the refusal to the agent.
	client := apiclient.NewClient("unix://" + c.socket)
	var parts struct{ Checks json.RawMessage }
	_ = json.Unmarshal([]byte(text), &parts)
	for target, body := range map[string]string{
		"PUT /v1/table":    text,
		"POST /v1/changes": `{"changes":[{"op":"` + string(ipvs.SetChecks) + `","checks":` + string(parts.Checks) + `}]}`,
	} {
		method, path, _ := strings.Cut(target, " ")
		r, _ := http.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body))
		response, err := client.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		answer, _ := io.ReadAll(response.Body)
		if response.Body.Close(); response.StatusCode != http.StatusUnprocessableEntity || !strings.Contains(string(answer), `"field":"checks.web"`) {
			t.Errorf("%s: %s", target, answer)
		}
	}

	for file, want := range map[string]int{
		tableWithValues: 0, text: 0,
		strings.Replace(tableWithValues, "PONG}", "PONG}, fall: 9", 1):     7,
		strings.Replace(tableWithValues, ", expect: PONG", "", 1):          7,
		strings.Replace(tableWithValues, "http: {}", "http: {path: /}", 1): 7,
	} {
		if out, errOut, code := c.run(file, "plan", "--exit-code", "-f", "-", reader); code != want || !strings.Contains(errOut, "plan cannot compare them") {
			t.Errorf("plan: exit %d, want %d: %s%s\n%s", code, want, out, errOut, file)
		}
	}
	if out, errOut, _ := c.run("", "history", "1", reader); !strings.Contains(out, "(withheld)") || !strings.Contains(errOut, "are withheld") {
		t.Errorf("history: %s%s", out, errOut)
	}
}

func TestRedirectedValuesArePrivate(t *testing.T) {
	c := newCLI(t)
	c.must(smallTable, "apply", "-f", "-")
	if mode := redirected(t, "get"); mode != 0o644 {
		t.Errorf("a table without private values has the mode %v", mode)
	}

	c.must(tableWithValues, "apply", "--yes", "-f", "-")
	for _, command := range []string{"get", "plan -f " + c.file(smallTable), "token create ci --role read --address 127.0.0.1:1"} {
		if mode := redirected(t, strings.Fields(command)...); mode != 0o600 {
			t.Errorf("the output of %s has the mode %v", command, mode)
		}
	}
}
