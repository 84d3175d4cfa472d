package impact

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func linesBetween(t *testing.T, texts ...string) *api.ChangeLines {
	t.Helper()
	var tables []ipvs.Table
	for _, text := range texts {
		doc, err := configs.ParseTable([]byte(text), "table.yaml")
		if err != nil {
			t.Fatal(err)
		}
		table, err := doc.Table()
		if err != nil {
			t.Fatal(err)
		}
		tables = append(tables, table)
	}
	return Lines(tables[0], tables[1], VIPs(tables[0], tables[1]))
}

func TestLines(t *testing.T) {
	const table = `checks: {page: {http: {path: "/?secret1"}, interval: 1s}}
services: [{service: "tcp://10.9.0.100:80", name: web, destinations: [{address: "10.9.0.21:80", name: web1, weight: 1}]}]`
	for _, c := range []struct{ old, new, want string }{
		{"weight: 1", "weight: 5", "web web1: weight 1 -> 5"},
		{"name: web,", "name: web, scheduler: rr,", "web: scheduler wlc -> rr"},
		{`21:80", name: web1`, `22:80"`, "web web1 deleted|web 10.9.0.22:80 added"},
		{"100:80", "101:80", "VIP 10.9.0.100 removed|web (tcp://10.9.0.100:80) deleted, with web1|web (tcp://10.9.0.101:80) added, with web1|VIP 10.9.0.101 added"},
		{"checks:", "vips: []\nchecks:", "VIP 10.9.0.100 removed|vips: auto -> a list"},
		{`secret1"}, interval: 1s`, `secret2"}, interval: 3s`, "check page: http changed, interval 1s -> 3s"},
		{`http: {path: "/?secret1"}`, `tcp: {send: secret2}`, "check page: http changed, tcp changed"},
		{"{page:", "{home:", "check home added|check page deleted"},
	} {
		if got := strings.Join(linesBetween(t, table, strings.Replace(table, c.old, c.new, 1)).Lines, "|"); got != c.want {
			t.Errorf("%s -> %s: %q, want %q", c.old, c.new, got, c.want)
		}
	}
	many := "services:\n"
	for port := range 50 {
		many += fmt.Sprintf("- service: tcp://10.9.0.100:%d\n", 1000+port)
	}
	if got := linesBetween(t, "services: []", many); len(got.Lines) != api.MaxChangeLines || len(got.Lines)+got.More != 51 {
		t.Errorf("50 services and their VIP: %d lines and %d more", len(got.Lines), got.More)
	}
}
