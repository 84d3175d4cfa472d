package configs

import (
	"fmt"
	"strings"
	"testing"
)

func TestHookForms(t *testing.T) {
	c, err := parseConfig([]byte(minimal+`hooks:
  active: [[/a, x], [/b]]
  standby_first: false
  servers: [{service: "tcp://10.9.0.100:80", server: 10.9.0.21, down: [/c], down_at_stop: true}]
  services: [{up: [/d], assume: down}]
  fifos: [{path: /f, reader: [/e], instances: [{name: A}, {group: G}], servers: true, services: false}]
`), "c.yaml", host("h"))
	if err != nil {
		t.Fatal(err)
	}
	h, p := c.Hooks, c.Hooks.FIFOs[0]
	got := fmt.Sprintln(h.Commands(), h.SkipStandby, h.Servers, h.Services[0].Assume, p.Instances, p.Servers.Assume, p.Services == nil)
	want := "[[/a x] [/b] [/c] [/d] [/e]] true [{tcp://10.9.0.100:80 10.9.0.21:0 [] [/c] up true}] down [{A false 100 } {G true 0 }] up true\n"
	if got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestHookMistakes(t *testing.T) {
	for text, want := range map[string]string{
		`active: [[/a], b]`:                                             "hooks.active[1]",
		`servers: [{server: 10.9.0.21}]`:                                "needs up or down",
		`servers: [{up: [/a], down_at_stop: true}]`:                     "needs a command in down",
		`servers: [{up: [a]}]`:                                          "not an absolute path",
		`services: [{server: 10.9.0.21, up: [/a]}]`:                     "unknown key",
		`groups: {default: {active: [/a]}}`:                             "follow the default group",
		`groups: {Web: {active: [/a]}}`:                                 "is not a name",
		`groups: {web: {}}`:                                             "needs active, standby or fault",
		`groups: {web: {stop: [/a]}}`:                                   "unknown key",
		`fifos: [{path: /f, instances: [{name: a, follows: ../b}]}]`:    "is not a name",
		`fifos: [{servers: true}]`:                                      "needs path",
		`fifos: [{path: /f}]`:                                           "would get no lines",
		`fifos: [{path: /f, instances: [{name: "a\nb"}]}]`:              "control characters",
		`fifos: [{path: /f, instances: [{name: a, group: b}]}]`:         "want {name: VI_1",
		`fifos: [{path: /f, servers: true}, {path: /f, servers: true}]`: "same path",
		`stop: [` + strings.Repeat("[/a], ", 65) + `]`:                  "the limit is 64",
	} {
		if _, err := parseConfig([]byte(minimal+"hooks: {"+text+"}\n"), "c.yaml", host("h")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func TestHooksOfGroups(t *testing.T) {
	c, err := parseConfig([]byte(minimal+`hooks:
  timeout: 5s
  groups: {web: {active: [[/a], [/b]], standby: [/c], fault: [/d], keepalived_arguments: [INSTANCE, VI_2]}}
  fifos: [{path: /f, instances: [{name: A, follows: web}, {name: B, follows: default}]}]
`), "c.yaml", host("h"))
	if err != nil {
		t.Fatal(err)
	}
	web, instances := c.Hooks.For("web"), c.Hooks.FIFOs[0].Instances
	got := fmt.Sprintln(web.Of("active"), web.KeepalivedArguments, web.Timeout, c.Hooks.Of("active"), len(c.Commands()), c.Hooks.AtStop(), instances)
	if want := "[[/a] [/b]] [INSTANCE VI_2] 5s [] 4 true [{A false 100 web} {B false 100 }]\n"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	many := ""
	for i := range MaxHookGroups + 1 {
		many += fmt.Sprintf("g%d: {active: [/a]}, ", i)
	}
	if _, err := parseConfig([]byte(minimal+"hooks: {groups: {"+many+"}}"), "c.yaml", host("h")); err == nil || !strings.Contains(err.Error(), "more than 32") {
		t.Errorf("33 groups: %v", err)
	}
}
