package configs

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// typedTables holds tables as people type them, and in the strict form of the API.
var typedTables = []struct{ name, typed, strict string }{
	{
		"escapes of JSON", "{\"services\"\n:\t[{\"service\":\"udp:\\/\\/10.9.0.1:53\",\"comment\":\"\\ud83e\\udd8a \\\"\u2028\"}]}",
		`{"services":[{"service":"udp://10.9.0.1:53","comment":"🦊 \"\u2028"}]}`,
	},
	{
		"merge keys", `
x-slow: &slow {weight: 2, forward: masq}
x-fast: &fast {<<: *slow, weight: 9, upper: 50.0}
services:
- &dns
  destinations:
  - {weight: 1, <<: *fast, address: 10.9.0.21}
  - {<<: [*slow, *fast], address: "10.9.0.22:5353"}
  service: udp://10.9.0.1:53
- <<: *dns
  service: tcp://10.9.0.1:853
`, `{"services":[
{"service":"udp://10.9.0.1:53","destinations":[{"address":"10.9.0.21:53","forward":"masq","weight":1,"upper":50},{"address":"10.9.0.22:5353","forward":"masq","weight":2,"upper":50}]},
{"service":"tcp://10.9.0.1:853","destinations":[{"address":"10.9.0.21:853","forward":"masq","weight":1,"upper":50},{"address":"10.9.0.22:5353","forward":"masq","weight":2,"upper":50}]}]}`,
	},
	{
		"blocks", "checks:\n  a:\n    tcp:\n      send: |\n        PING\n  b:\n    http:\n      path: >\n        /ok\nservices:\n- service: >\n    fwmark://1\n  name: >\n    two\n    words\n  comment: |\n    one\n\n    two\n",
		`{"checks":{"a":{"tcp":{"send":"PING\n"}},"b":{"http":{"path":"/ok"}}},"services":[{"service":"fwmark://1","name":"two words","comment":"one two"}]}`,
	},
	{"version", "# ours\n%YAML 1.2\n---\nservices: []\n", `{"services":[]}`},
	{
		"words", `
Sync: {Enabled: Yes, prompt: OFF, transport: Cluster}
timeouts: {tcp: 1d, udp: 5 Min}
checks: {w: {HTTP: {method: head, headers: {X-Id: Ab}}, through: Server}, d: {dns: {name: Example.org, type: soa, over: TCP}}}
SERVICES:
- Service: UDP://10.9.0.1:5060
  scheduler: MH
  flags: [OPS, MH_Port]
  vip: "no"
  persistence: {timeout: 1d12h, engine: SIP}
  health: {fail_open: NEVER, when_down: Remove}
  destinations:
  - {address: 10.9.0.21, forward: NAT, backup: on, name: No}
  - {Address: 10.9.0.22, forward: dr}
  - {address: 10.9.0.23, forward: Tun, tunnel: {type: GRE, checksum: CSUM}}
`, `{"sync":{"enabled":true,"prompt":false,"transport":"cluster"},"timeouts":{"tcp":"24h","udp":"5m"},
"checks":{"w":{"http":{"method":"HEAD","headers":{"X-Id":"Ab"}}},"d":{"dns":{"name":"Example.org","type":"SOA","over":"tcp"}}},
"services":[{"service":"udp://10.9.0.1:5060","scheduler":"mh","flags":["one-packet","mh-port"],"vip":false,"persistence":{"timeout":"36h","engine":"sip"},
"health":{"fail_open":"never","when_down":"remove"},"destinations":[{"address":"10.9.0.21:5060","forward":"masq","backup":true,"name":"No"},
{"address":"10.9.0.22:5060"},{"address":"10.9.0.23:5060","forward":"tunnel","tunnel":{"type":"gre","checksum":"csum"}}]}]}`,
	},
	{
		"addresses alone", `
vips: [10.9.0.100, 2001:db8::100/64, {address: 10.1.0.1, routes: [{to: Default, via: 10.1.0.9, table: Main}]}]
services:
- {destinations: [2001:db8::21, "[2001:db8::1:22]"], service: "tcp://[2001:db8::100]:443"}
- {service: "fwmark://3", destinations: [10.9.0.21]}
`, `{"vips":[{"address":"10.9.0.100"},{"address":"2001:db8::100/64"},{"address":"10.1.0.1","routes":[{"to":"default","via":"10.1.0.9","table":254}]}],"services":[
{"service":"tcp://[2001:db8::100]:443","destinations":[{"address":"[2001:db8::21]:443"},{"address":"[2001:db8::1:22]:443"}]},
{"service":"fwmark://3","destinations":[{"address":"10.9.0.21:0"}]}]}`,
	},
	{"no-break space beside a value", "services:\n- service: \u00a0fwmark://1\u00a0\n  name: a\u00a0b\n", `{"services":[{"service":"fwmark://1","name":"a\u00a0b"}]}`},
	{"UTF-16", "\xff\xfe" + strings.Join(strings.Split(`{"services":[{"service":"fwmark:\/\/1"}]}`, ""), "\x00") + "\x00", `{"services":[{"service":"fwmark://1"}]}`},
}

func TestTablesAsTyped(t *testing.T) {
	for _, tt := range typedTables {
		t.Run(tt.name, func(t *testing.T) {
			var want ipvs.Table
			if err := json.Unmarshal([]byte(tt.strict), &want); err != nil {
				t.Fatal(err)
			}
			doc, err := ParseTable([]byte(tt.typed), "t")
			if err != nil {
				t.Fatal(err)
			}
			if got, err := doc.Table(); err != nil || !got.Equal(want) {
				t.Errorf("got %v\n%s\nwant\n%s", err, formatYAML(doc), formatYAML(want.Document()))
			}
		})
	}
}

func TestConfigurationAsTyped(t *testing.T) {
	const common = "node: a\ncluster: {name: lb, address: 10.9.0.11, "
	want, err := Parse([]byte(common+`pair: true, profile: wan, succession: false}
role: director
vip: {interface: Eth0, fence: off}
reconcile: {interval: 90s}
hooks: {active: [/bin/Up, "Yes"]}
track: [{file: /a, absent: true, fall: 4}, {file: /b, absent: true, fall: 4}]`), "c")
	if err != nil {
		t.Fatal(err)
	}
	got, err := Parse([]byte(common+`pair: Yes, profile: WAN, succession: no}
Role: Director
vip: {interface: Eth0, fence: false}
reconcile: {interval: 1min 30sec}
hooks: {active: [/bin/Up,`+"\u00a0"+`Yes]}
track: [&a {file: /a, absent: on, fall: 4}, {<<: *a, file: /b}]`), "c")
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v\n%+v\nwant\n%+v", err, got, want)
	}
}

var hiddenCauses = []struct{ text, says string }{
	{"services:\n- service: fwmark://1\n\tname: a\n", "t:3: the line is indented with a tab"},
	{"services:\n\u00a0\u00a0- service: fwmark://1\n", "no-break space or other special space (U+00A0) in column 1"},
	{"services:\n- service: fwmark://1\n  name:\u00a0a\n  vip: no\n", "(U+00A0) in column 8"},
	{"services:\n- service: fwmark://1\u200b\n", "invisible character (U+200B) in column 22"},
	{"services:\n- service: “fwmark://1”\n", "typographic quote in column 12"},
	{"services:\n– service: fwmark://1\n", "typographic dash"},
	{"services:\n- service: {{ service }}\n", "render the template"},
	{"services:\n{% for s in all %}\n- service: fwmark://1\n", "render the template"},
	{"services:\n- service: tcp://${VIP}:80\n", "render the template"},
	{"```yaml\nservices: []\n```\n", "a fence of Markdown"},
	{"// ours\n{\"services\": []}\n", "begin it with #"},
	{"services: [] # caf\xe9\n", "save the file as UTF-8"},
	{"\x1f\x8b\x08\x00\x00", "t: is not text"},
	{"{\x00}\x00", "save it as UTF-8"},
	{"# ours\rservices:\r- service: fwmark://1\r", "t: has lines that end with CR alone"},
	{"\ufeffservices: [] # caf\xe9\n", "save the file as UTF-8"},
	{"! ours\nglobal_defs {\n  router_id a\n}\n", "ipvs-ha import keepalived t"},
	{"# a: b\nvirtual_server 2001:db8::1 80 {\n  ! note: x\n}\n", "ipvs-ha import keepalived t"},
	{"-A -t 10.9.0.1:80 -s rr\n-a -t 10.9.0.1:80 -r 10.9.0.2:80 -g\n", "ipvs-ha import ipvsadm t"},
	{"#!/bin/sh\n/sbin/ipvsadm --add-service --tcp-service $VIP:80\n", "ipvs-ha import ipvsadm t"},
	{"IP Virtual Server version 1.2.1 (size=4096)\n  -> RemoteAddress:Port\n", "ipvsadm-save"},
	{"node: a\ncluster: {name: lb}\nsync: {interface: eth0}\n", "t: is the configuration of an agent, not a table"},
	{"services:\n- comment: |\n    ipvsadm -A -t x\n name: [\n", "t:4: did not find expected key"},
	{"{\"services\": [{\"name\": \"\\ud83e\\udd8a\"}\n{}]}", "t:2: invalid character '{' after array element"},
	{"{\"services\": [{\"name\": \"ä\",\n  \"service\": null}]}", "t:2: services[0].service: has no value"},
	{"defaults: &d {weight: 2}\nservices: []\n", "must begin with x-"},
	{"services: [{<<: [a]}]\n", `want a mapping to merge, such as <<: *defaults, not "a"`},
	{"services: [{<<: {name: a}, <<: {name: b}}]\n", "a second merge key"},
	{"services: [{service: \"fwmark://1\", <<: {name: a, name: b}}]\n", "services[0].name: duplicate key"},
	{"services: &s [{<<: *s}]\n", "within its own anchor"},
	{"x-a: &a\n  wieght: 1\nservices: [{<<: *a, service: \"fwmark://1\"}]\n", "t:2: services[0].wieght: unknown key"},
	{"services: []\nServices: []\n", "t:2: services: duplicate key"},
	{"services: [{service: \"fwmark6://1\", destinations: [\"2001:db8::1:80\"]}]\n", "may or may not end with a port"},
	{"\"\\ec\u202e\": 1\n", `t:1: \x1bc\u202e: unknown key`},
}

func TestErrorsNameTheCause(t *testing.T) {
	for _, tt := range hiddenCauses {
		if _, err := ParseTable([]byte(tt.text), "t"); !errors.Is(err, ipvs.ErrInvalid) || !strings.Contains(err.Error(), tt.says) {
			t.Errorf("%q: got\n%v\nwant an error that says %q", tt.text, err, tt.says)
		}
	}
	for text, says := range map[string]string{
		"vips: auto\nservices: []\n":                       "c: is a table, not the configuration",
		"vrrp_instance A {\n auth_pass hunter2\n}\n":       "ipvs-ha import keepalived c",
		"cluster:\n  name: lb\n  address: <%= @address %>": "render the template",
	} {
		if _, err := Parse([]byte(text), "c"); err == nil || !strings.Contains(err.Error(), says) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got\n%v\nwant an error that says %q", text, err, says)
		}
	}
}

func TestOutputEscapesOverrides(t *testing.T) {
	doc := ipvs.Document{Services: []ipvs.Service{{Key: ipvs.ServiceMarked(ipvs.IPv4, 1), Name: "a\u202eb"}}}
	asYAML, _ := FormatTable(doc, "yaml")
	asJSON, _ := FormatTable(doc, "json")
	generic, _ := FormatYAML(doc)
	for _, text := range [][]byte{asYAML, asJSON, generic} {
		again, err := ParseTable(text, "t")
		if err != nil || again.Services[0].Name != doc.Services[0].Name || strings.Contains(string(text), "\u202e") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// checkJSONNodes compares jsonNodes with the tokens of encoding/json.
func checkJSONNodes(t *testing.T, text string) {
	var got, want []string
	var walk func(*yaml.Node)
	walk = func(n *yaml.Node) {
		got = append(got, n.Value)
		for _, child := range n.Content {
			walk(child)
		}
		if n.Kind != yaml.ScalarNode {
			got = append(got, "")
		}
	}
	walk(jsonNodes([]byte(text)))
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	for token, err := decoder.Token(); err == nil; token, err = decoder.Token() {
		switch token := token.(type) {
		case json.Delim:
			want = append(want, "")
		case string:
			want = append(want, token)
		default:
			literal, _ := json.Marshal(token)
			want = append(want, string(literal))
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("%q (-want +got)\n%s", text, diff)
	}
}
