package configs

import (
	"errors"
	"reflect"
	"regexp"
	"testing"
)

func TestNoneOmitsAKey(t *testing.T) {
	const text = `
vips: [{address: 10.9.0.100, routes: none, rules: none}]
groups: {a.b: {vips: [{address: 10.9.0.101, routes: none}]}}
checks: {a.b: {http: {}, address: none, port: none, mark: none, through: none}}
services: [{name: none, service: "tcp://10.9.0.100:80", persistence: none, flags: None, checks: none, health: none,
  destinations: [{address: 10.9.0.21, tunnel: none}]}]`
	table, _ := languages(t)
	got, err := ParseTable([]byte(text), "with")
	want, err2 := ParseTable(regexp.MustCompile(`, \w+: [Nn]one`).ReplaceAll([]byte(text), nil), "without")
	if err = errors.Join(err, err2, table.validate(text, false)); err != nil || !reflect.DeepEqual(got, want) || got.Services[0].Name != "none" {
		t.Errorf("%+v, %v", got, err)
	}
	for _, text := range []string{
		"{services: none}", "{services: [], timeouts: {tcp: none}}", "{services: [], checks: {a: {http: {port: none}}}}",
		`services: [{service: "tcp://10.9.0.100:80", destinations: [{address: 10.9.0.21, checks: none}]}]`,
	} {
		if table.parse(text) == nil || table.validate(text, false) == nil {
			t.Errorf("accepted: %s", text)
		}
	}
}
