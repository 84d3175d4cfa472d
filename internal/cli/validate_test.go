package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func runOffline(t *testing.T, in, line string) (out, errOut string, code int) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	code = run(t.Context(), unlinked, strings.Fields(line), strings.NewReader(in), &stdout, &stderr)
	return stdout.String(), stderr.String(), code
}

func TestValidate(t *testing.T) {
	var ports []string
	for i := range 64 {
		ports = append(ports, fmt.Sprintf("%d-%d", 512*i+513, 512*i+1022))
	}
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"web":  `services: [{service: "tcp://10.9.0.100:80", checks: [up], destinations: [10.9.0.21]}]`,
		"up":   "checks: {up: {http: {}}}",
		"vips": "vips: [10.9.0.101]",
		"odd":  `services: [{service: "tcp://10.9.0.100:21", scheduler: dh, destinations: [10.9.0.21, 10.9.0.22]}]`,
		"sh":   `services: [{service: "tcp://10.9.0.100:80", scheduler: sh, destinations: [10.9.0.21, 10.9.0.22]}]`,
		"nat":  `services: [{service: "tcp://10.9.0.100:80,443", snat: auto, destinations: [10.9.0.21]}]`,
		"tftp": `services: [{service: "udp://10.9.0.100:69", snat: auto, destinations: [10.9.0.21]}]`,
		"same": `services: [{service: "tcp://10.9.0.101:80", destinations: [{address: 10.9.0.21, forward: masq}]}]`,
		"huge": `services: [{service: "tcp+udp://10.9.0.70:` + strings.Join(ports, ",") + `", snat: [10.9.0.70, 10.9.0.71]}]`,
		// This host has none of these.
		"d1":  "cluster: {name: lb, address: 192.0.2.11, pair: true, secret_file: /no/secret}\nvip: {interface: none0}\nhooks: {active: [/no/hook]}",
		"bad": "cluster: {name: lb, address: 192.0.2.11}\nrole: witnes\nnotify: ['htp://example.org/token']",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		line        string
		code        int
		out, errOut string
	}{
		{"-f web -f up --strict", exitOK, "web, up: valid table (services: 1, VIPs: 1)\n  not checked: ", ""},
		{"-f -", exitOK, "standard input: valid table (services: 0, VIPs: 1)", ""},
		{"-f web", exitFailed, "web: invalid table", "web:1: services[0].checks"},
		{"-f web -f up -f vips", exitOK, "valid table", "warning: service tcp://10.9.0.100:80: no director takes the address"},
		{"-f web -f up -f vips --strict", exitFailed, ": valid table", "--strict: the table has warnings"},
		{"-f odd --strict", exitOK, "valid table", "FTP"}, // as with be7b6915
		{"-f odd --pedantic", exitFailed, "valid table", "--pedantic: the table has warnings"},
		{"-f web -f up --pedantic", exitOK, "valid table", ""},
		{"-f nat --strict --pedantic", exitOK, "valid table", "with the first snat service"},
		{"-f web -f up -f vips --pedantic", exitFailed, ": valid table", "--pedantic: the table has warnings"},
		{"-f huge", exitOK, "valid table", "set elements"},
		{"-f huge --strict", exitFailed, "valid table", "set elements"},
		{"-f huge --pedantic", exitFailed, "valid table", "set elements"},
		{"-f sh --strict --pedantic", exitOK, "valid table", "use mh"},
		{"-f tftp --pedantic", exitOK, "valid table", "TFTP"},
		{"-f nat -f same --pedantic", exitOK, "valid table", "the same port of a server"},
		{"-f d1", exitOK, "d1: valid configuration\n  not checked: ", ""},
		{"-f bad -f - -f d1", exitFailed, "bad: invalid configuration\nd1: valid configuration", "bad:2: role: "},
		{"-f d1 --kind table", exitFailed, "d1: invalid table", "is the configuration of an agent"},
		{"-f up --kind config", exitFailed, "up: invalid configuration", "checks.up: unknown key"},
		{"-f missing", exitFailed, "", "missing: no such file"},
		{"", exitUsage, "", "-f FILE is required"},
		{"web", exitUsage, "", "did you mean -f web?"},
	} {
		out, errOut, code := runOffline(t, "{vips: [10.9.0.100], services: []}", "validate "+c.line)
		if code != c.code || !strings.Contains(out, c.out) || !strings.Contains(errOut, c.errOut) || c.errOut == "" && errOut != "" || strings.Contains(errOut, "token") {
			t.Errorf("validate %s: exit %d, want %d\n%s%s", c.line, code, c.code, out, errOut)
		}
	}

	type mistake struct {
		File, Path   string
		Line, Column int
	}
	type result struct {
		Kind     string
		Files    []string
		Valid    bool
		Errors   []mistake
		Warnings []struct{ Code string }
	}
	var got struct {
		Valid   bool
		Results []result
	}
	out, errOut, code := runOffline(t, "", "validate -o json -f web -f bad -f up -f vips")
	if err := json.Unmarshal([]byte(out), &got); err != nil || code != exitFailed || got.Valid || errOut != "" || strings.Contains(out, "token") {
		t.Fatalf("exit %d, %v\n%s%s", code, err, out, errOut)
	}
	want := []result{
		{"config", []string{"bad"}, false, []mistake{{"bad", "role", 2, 7}, {"bad", "notify[0]", 3, 10}}, []struct{ Code string }{}},
		{"table", []string{"web", "up", "vips"}, true, []mistake{}, []struct{ Code string }{{"no-vip"}}},
	}
	if diff := cmp.Diff(want, got.Results); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestSchemaCommand(t *testing.T) {
	for kind, key := range map[string]string{"table": "services", "config": "cluster"} {
		out, _, code := runOffline(t, "", "schema "+kind)
		var s struct{ Properties map[string]any }
		if err := json.Unmarshal([]byte(out), &s); err != nil || code != exitOK || s.Properties[key] == nil {
			t.Errorf("schema %s: exit %d, %v, and the keys %v", kind, code, err, s.Properties)
		}
	}
	for _, line := range []string{"schema", "schema tabel"} {
		if _, errOut, code := runOffline(t, "", line); code != exitUsage || !strings.Contains(errOut, "config") {
			t.Errorf("%s: exit %d\n%s", line, code, errOut)
		}
	}
}

func TestAListOfScriptsFailsNothing(t *testing.T) {
	const config = "cluster: {name: lb, address: 10.9.0.11, expect: 1}\nvip: {interface: eth0}\nhooks:\n  active:\n    - /opt/a.sh\n    - /opt/b.sh\ntrack: [{unit: getty@.service}]\n"
	_, errOut, code := newCLI(t).run(config, "validate", "--pedantic", "-f", "-")
	if code != exitOK || !strings.Contains(errOut, "hooks.active: this looks like a list") || !strings.Contains(errOut, "[[/path/a], [") || !strings.Contains(errOut, "is a template") {
		t.Errorf("status %d, %q", code, errOut)
	}
}
