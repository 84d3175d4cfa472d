package configs

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
)

// withValue completes a part of either file, and puts value in the place of %.
func withValue(part, value string) (text string, isTable bool) {
	kind, part, _ := strings.Cut(strings.Replace(part, "%", value, 1), " ")
	return fmt.Sprintf(map[string]string{
		"config":  minimal + "%s",
		"cluster": "cluster: {name: lb, expect: 1, %s}",
		"table":   "services: []\n%s",
		"service": `services: [{service: "tcp://10.9.0.100:80", %s}]`,
		"whole":   "%s",
	}[kind], part), kind != "config" && kind != "cluster"
}

func meaning(part, value string) (any, error) {
	text, isTable := withValue(part, value)
	if isTable {
		return ParseTable([]byte(text), "file")
	}
	return ParseForHost([]byte(text), "file", "d1")
}

// sameMeaning returns a check that the parser reads some spellings like the usual one, and that the schema takes them.
func sameMeaning(t *testing.T) func(part, usual string, others ...string) {
	table, config := languages(t)
	return func(part, usual string, others ...string) {
		t.Helper()
		want, wrong := meaning(part, usual)
		for _, value := range others {
			got, err := meaning(part, value)
			text, isTable := withValue(part, value)
			l := map[bool]language{true: table, false: config}[isTable]
			if err := errors.Join(wrong, err, l.validate(text, false)); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s\ndiffers from %s: %v", text, usual, err)
			}
		}
	}
}

func TestSpellingsOfAddresses(t *testing.T) {
	same := sameMeaning(t)
	refused := func(part, value, want string) {
		if _, err := meaning(part, value); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s with %s: %v, want %s", part, value, err, want)
		}
	}
	for _, part := range []string{
		"cluster address: %", "cluster address: 10.9.0.11, join: [%]", "cluster address: 10.9.0.11, join: ['%:7500']",
		"config track: [{gateway: %}]", "config track: [{tcp: '%:80'}]", "config checks: {sources: {a: %}}", "config api: {metrics: '%:9400'}",
		"config hooks: {servers: [{server: %, up: [/a]}]}", "config hooks: {services: [{service: 'tcp://%:80', up: [/a]}]}",
		"config mail: {to: a@b.test, server: %}", "table checks: {a: {tcp: {}, address: %}}",
		"table vips: [{address: 10.9.0.100, routes: [{to: default, via: %}]}]", "table vips: [{address: 10.9.0.5, routes: [{to: 10.8.0.0/16, source: %}]}]",
		"service destinations: [%]", "service destinations: ['%:80']", "service snat: %", "service snat: [%]", "whole services: [{service: 'tcp://%:80,90-99'}]",
	} {
		same(part, "10.9.0.5", "10.9.0.5/32", "10.9.0.5/24")
		refused(part, "10.9.0.4/30", "is a subnet; write")
		if !strings.Contains(part, "snat") && !strings.Contains(part, "mail") { // these take it as a pool, and as a host name
			refused(part, "10.9.0.5-10.9.0.7", "is a range; write")
			refused(part, "10.9.0.5-7", "is a range; write")
		}
	}
	for _, part := range []string{"table vips: [%]", "table groups: {a: {vips: [%]}}", "config vip: {interface: eth0, initial: [%]}"} {
		same(part, "'2001:db8::5'", "'2001:DB8::5/128'", "'[2001:db8::5]'", "{address: '2001:db8::5/128'}")
		refused(part, "10.9.0.5-7", "is a range; write")
	}
	same("whole services: [{service: 'tcp://[2001:db8::1]:80', destinations: ['%']}]", "[2001:db8::5:6]:80", "2001:db8::5:6/128", "2001:db8::5:6/64:80")
	same("whole services: [{service: 'tcp://[2001:db8::1]:80', snat: '%'}]", "2001:db8::9,2001:db8::a", "2001:db8::9-a", "[2001:db8::9]-[2001:db8::a]")
	same("service snat: %", "[10.9.0.5, 10.9.0.6, 10.9.0.7]", "10.9.0.5-10.9.0.7", "[10.9.0.5 - 10.9.0.7]", "[10.9.0.5-6, {address: 10.9.0.7/32}]")
	same("service persistence: {timeout: 5m, netmask: %}", "255.255.255.0", "24", "/24")
	for _, value := range []string{"10.9.0.7-5", "10.9.0.1-65", "10.9.0.1-2001:db8::1"} {
		refused("service snat: ['%']", value, "range")
	}
	refused("cluster address: '%'", "10.9.0.11:7400", "write 10.9.0.11, without the port")
}

func TestSpellingsOfSwitches(t *testing.T) {
	same := sameMeaning(t)
	for _, c := range []struct{ part, off, on string }{
		{"cluster address: 10.9.0.11, changes_alone: %", "never", "after-stop"},
		{"cluster address: 10.9.0.11, timing: {stretch: %}", "0", ""},
		{"config vip: {interface: eth0, fence: %}", "off", "auto"},
		{"config mail: {to: a@b.test, server: localhost, tls: %}", "none", "starttls"},
		{"config mail: {to: a@b.test, TLS: %, server: 'm.test:465'}", "none", "implicit"},
		{"config hooks: {wait_for_standby: %}", "0s", ""},
		{"table sync: %", "{enabled: false}", "{enabled: true}"},
		{"table groups: {a: {vips: [192.0.2.6], everywhere: true, fallback: %}}", "none", "best"},
		{"service snat: %", "none", "auto"},
		{"service persistence: %", "none", ""},
		{"service checks: [tcp], health: {fail_open: %}", "never", "0%"},
		{"service checks: [tcp], health: {slow_start: %}", "0s", ""},
		{"service destinations: [{address: 10.9.0.21, forward: tunnel, tunnel: {type: gre, checksum: %}}]", "nocsum", "csum"},
	} {
		if same(c.part, c.off, "false", "No", "OFF"); c.on != "" {
			same(c.part, c.on, "true", "Yes", `"on"`)
		}
	}
	same("config api: {%}", "", "metrics: off", "listen: false")
	same("table checks: {a: {http: %}}", "{}", "true", "{tls: false}")
	same("table checks: {a: {http: %}}", "{tls: {}}", "{tls: true}")
	if _, err := meaning("config hooks: {wait_for_standby: %}", "true"); !strings.Contains(fmt.Sprint(err), "such as 30s") {
		t.Error(err)
	}
}
