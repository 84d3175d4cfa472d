package configs

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestFormatChecks(t *testing.T) {
	const text = `checks:
  disk: {exec: {run: disk, args: ["-w", "90 %"]}, interval: 10s, timeout: 5s}
  "null": {ping: {}, rise: 1, fall: 5}
  web.v1: {http: {path: "/healthz", host: "www.example.org", headers: {"X-Probe": "yes"}, status: [200-299, 503], tls: {server_name: "www.example.org", verify: true, ca: internal}}, interval: 500ms, retry_interval: 200ms, port: 8080}
services:
  - service: tcp://10.9.0.100:80
    scheduler: wlc
    checks: [web.v1]
    health: {quorum: 2, hysteresis: 1, fail_open: never, slow_start: 30s, when_down: remove}
    destinations:
      - {address: "10.9.0.21:80", forward: droute, weight: 1}
      - {address: "10.9.0.22:80", forward: droute, weight: 1, checks: [disk, "null"]}
      - {address: "10.9.0.30:80", forward: droute, weight: 1, checks: [], backup: true}
`
	doc, err := ParseTable([]byte(text), "t.yaml")
	if err != nil {
		t.Fatal(err)
	}
	got, err := FormatTable(doc, "yaml")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(text, string(got)); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	web, _ := doc.Checks.Find("web.v1")
	if web.Kind() != "http" || time.Duration(web.Interval) != 500*time.Millisecond || web.HTTP.TLS.CA != "internal" {
		t.Errorf("read %+v", web)
	}
}

// drawChecks draws definitions that use every field.
func drawChecks(t *rapid.T, words *rapid.Generator[string]) ipvs.Checks {
	text := func(label string) string { return words.Draw(t, label) }
	tls := &ipvs.TLSCheck{ServerName: text("server name"), Verify: rapid.Bool().Draw(t, "verify"), CA: "null", Cert: "-", ALPN: []string{"h2", "\x00,"}}
	payload := ipvs.Payload(rapid.SampledFrom([]string{"", "PING\r\n", "hex:00 ff", "\x00\x7f\u0080\uffff{"}).Draw(t, "payload"))
	const pattern = `(?i)^\+PONG "[^:]*" # \x00 ä$`
	kinds := []ipvs.Check{
		{TCP: &ipvs.TCPCheck{Send: payload, Expect: pattern}},
		{TLS: tls},
		{HTTP: &ipvs.HTTPCheck{
			Path: "/a?b=c#d%20", Method: "HEAD", Host: "[::1]:80", Headers: map[string]string{"X.Y": text("header"), "null": "null"},
			Status: []ipvs.StatusRange{{Low: 200, High: 200}, {Low: 300, High: 599}}, Body: pattern, NotBody: ": ", MD5: "00000000000000000000000000000000", TLS: tls,
		}},
		{HTTP: &ipvs.HTTPCheck{TLS: &ipvs.TLSCheck{}}},
		{GRPC: &ipvs.GRPCCheck{Service: "{a,b}", Host: "api.example.org", TLS: tls}},
		{DNS: &ipvs.DNSCheck{Name: "example.org.", Type: "AAAA", Over: "tcp"}},
		{DNS: &ipvs.DNSCheck{Type: "TXT", RequireAnswer: true, Expect: pattern}},
		{UDP: &ipvs.UDPCheck{Send: payload, Expect: pattern}},
		{Ping: &ipvs.PingCheck{}},
		{SMTP: &ipvs.SMTPCheck{Helo: "director"}},
		{Exec: &ipvs.ExecCheck{Run: "0", Args: []string{text("argument"), "- x: y"}}},
	}
	var checks ipvs.Checks
	names := []string{"-", "---", "007", "a.b", "null", "tcp", "true", "web", "web.tcp"}
	for _, name := range names[:rapid.IntRange(0, len(names)).Draw(t, "definitions")] {
		c := rapid.SampledFrom(kinds).Draw(t, "kind")
		c.Name = name
		if rapid.Bool().Draw(t, "timings") {
			c.Interval, c.Timeout, c.Retry = ipvs.Duration(90*time.Second), ipvs.Duration(1500*time.Millisecond), ipvs.Duration(100*time.Millisecond)
			c.Rise, c.Fall = 1, 100
		}
		switch {
		case rapid.Bool().Draw(t, "target"):
			c.Address, c.Port, c.Network, c.Mark = mustAddr("2001:db8::1"), 65535, "007", 1<<32-1
			if c.Exec == nil {
				c.Source = name
			}
		case c.Ping == nil && c.Exec == nil:
			c.Through = ipvs.ThroughService
		}
		checks = append(checks, c)
	}
	return checks
}

// drawNames draws a list of checks that need no port.
func drawNames(t *rapid.T, defined ipvs.Checks) ipvs.CheckNames {
	names := []string{"ping"}
	for _, c := range defined {
		if c.Port != 0 || c.Ping != nil || c.Exec != nil {
			names = append(names, c.Name)
		}
	}
	if !rapid.Bool().Draw(t, "listed") {
		return ""
	}
	return ipvs.CheckNamesOf(names[:rapid.IntRange(0, min(len(names), ipvs.MaxServiceChecks)).Draw(t, "names")]...)
}

func TestUnknownCheckNameOfAnEdit(t *testing.T) {
	_, err := ParseTable([]byte("services:\n  - service: tcp://10.9.0.1:80\n    checks: [tcp, \"a,b\"]\n"), "t.yaml")
	if err == nil || !strings.Contains(err.Error(), `t.yaml:3: services[0].checks[1]: check "a,b": the name has a character`) {
		t.Errorf("%v", err)
	}
}

func TestDNSKeysWithoutEffect(t *testing.T) {
	const contradiction = "checks.a.b.dns.require_answer: is false, but expect needs a record"
	for keys, want := range map[string]string{
		"require_answer: false":                   "",
		"expect: ok":                              "",
		"expect: ok, require_answer: true":        "",
		"expect: ok, require_answer: false":       "t.yaml:2: " + contradiction,
		"Require_Answer: no, expect: ok":          contradiction,
		"<<: {require_answer: false}, expect: ok": contradiction,
		"expect: ''":                              "t.yaml:2: checks.a.b.dns.expect: is empty",
	} {
		_, err := ParseTable([]byte("checks:\n  a.b: {dns: {type: TXT, "+keys+"}}\nservices: []\n"), "t.yaml")
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", keys, err, want)
		}
	}
}
