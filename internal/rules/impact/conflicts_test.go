package impact

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestKeysThatDoNotWorkTogether(t *testing.T) {
	const (
		tcp, udp, ftp, mark = "tcp://10.9.0.100:80", "udp://10.9.0.100:80", "tcp://10.9.0.100:21", "fwmark://7"
		sticky, ops         = ", persistence: {timeout: 5m}", ", flags: [one-packet]"
		nat, sip            = "forward: masq", ", persistence: {timeout: 5m, engine: sip}"
	)
	for _, c := range []struct {
		service       string
		port          int    // of the two servers
		first, second string // their other keys
		want          string // in the only warning; empty: there is none
	}{
		{tcp, 80, "", "weight: 3", ""},
		{udp + ops + ", scheduler: rr", 80, nat, nat, "no answers"},
		{mark + ops + ", scheduler: rr", 0, nat, nat, "no answers"},
		{udp + ops + ", scheduler: rr" + sip, 80, nat, nat, ""},
		{udp + ops + ", scheduler: mh", 80, "", "", ""},
		{udp + ops + ", scheduler: twos", 80, "", "", ""},
		{udp + ops, 80, "", "", "wlc has no connections to count"},
		{udp + ops, 80, "", "weight: 0", ""},
		{udp + ops + ", scheduler: rr", 80, "upper: 9", "", "upper could limit"},
		{udp + ops + ", scheduler: rr" + sticky, 80, "", "", "does not spread"},
		{udp, 80, "", "", ""},
		{udp + ", scheduler: sed", 80, "", "", "only established"},
		{udp + ", scheduler: lblc", 80, "", "", "by the virtual address"},
		{tcp + ", scheduler: nq", 80, "", "", ""},
		{tcp + ", scheduler: dh", 80, "", "", "by the virtual address"},
		{mark + ", scheduler: dh", 0, "", "", ""},
		{mark + ", scheduler: dh, checks: [ping], health: {when_down: drain}", 0, "", "", "dh refuses"},
		{tcp + ", scheduler: rr", 80, "", "weight: 3", "ignores the differences"},
		{tcp + ", scheduler: rr", 80, "weight: 0", "weight: 3", ""},
		{tcp + ", scheduler: ovf", 80, "", "", "all but two"},
		{tcp + ", scheduler: ovf", 80, "weight: 500", "", ""},
		{tcp + ", flags: [flag-1]", 80, "", "", "ignores flag-1"},
		{tcp + ", scheduler: sh, flags: [flag-1]", 80, "", "weight: 0", ""},
		{tcp + ", scheduler: sh", 80, "", "weight: 0", ""},
		{tcp + ", scheduler: mh", 80, "", "weight: 0", ""},
		{tcp + ", scheduler: mh", 80, "", "upper: 9", "mh-fallback"},
		{tcp + ", scheduler: sh", 80, "weight: 300", "weight: 300", "256 slots"},
		{tcp + ", scheduler: mh", 80, "weight: 300", "weight: 299", ""},
		{tcp + ", scheduler: mh, flags: [mh-port]" + sticky, 80, "", "", "mh-port does not spread"},
		{mark, 8080, nat, nat, ""},
		{mark + sticky, 0, nat, nat, ""},
		{mark + sticky, 80, "", "", "lost when the VIP moves"},
		{mark + sticky + ", scheduler: mh", 8080, nat, nat, "does not translate"},
		{mark + sticky + ", scheduler: mh, checks: [tcp]", 80, nat, nat, ""},
		{ftp, 21, "", "", "without persistence"},
		{ftp + sticky, 21, "", "", "lost when the VIP moves"},
		{ftp + sticky + ", scheduler: mh", 21, "", "", ""},
		{ftp, 21, nat, nat, "ip_vs_ftp"},
		{tcp, 80, "", "backup: true", "never counts as down"},
		{tcp + ", health: {when_down: remove}", 80, "", "backup: true", "never counts as down"},
		{tcp + ", checks: [tcp]", 80, "", "backup: true", ""},
		{tcp + ", health: {slow_start: 30s}", 80, "", "", "without checks"},
		{tcp + ", checks: [tcp], health: {quorum: 2}", 80, "", "", ""},
		{tcp + ", checks: [tcp], health: {quorum: 2, hysteresis: 1}", 80, "", "", "cannot come up"},
		{udp + ", checks: [ping], health: {when_down: drain}", 80, "", "", "keep sending"},
		{udp + ", checks: [ping], health: {when_down: drain, remove_after: 30s}", 80, "", "", ""},
		{udp + ", checks: [ping], health: {remove_after: 30s}", 80, "", "", "concerns only drained servers"},
		{tcp + ", checks: [tcp], health: {remove_after: 30s}", 80, "", "", ""},
		{tcp + ", health: {remove_after: 30s}", 80, "", "", "no effect without checks"},
		{udp + ", checks: [tcp]", 80, "", "", "check tcp does not use udp"},
		{udp, 80, "", "checks: [tcp]", "check tcp does not use udp"},
		{tcp + ", checks: [datagram]", 80, "", "", "does not use tcp"},
		{udp + ", checks: [admin, datagram]", 80, "", "", ""},
		{"udp://10.9.0.100:53, checks: [tcp]", 53, "", "", ""},
	} {
		text := fmt.Sprintf("checks: {admin: {http: {}, port: 8080}, datagram: {udp: {}}}\n"+
			"services: [{service: %s, destinations: [{address: '10.1.0.21:%d', %s}, {address: '10.1.0.22:%[2]d', %[4]s}]}]", c.service, c.port, c.first, c.second)
		next := state{table(t, text)}
		got := slices.DeleteFunc(Of(state{}, next).Warnings, func(w api.Warning) bool { return w.Code == Reshuffles })
		if len(got) != min(len(c.want), 1) || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%+v: %v", c, got)
		}
		if got := Of(state{table(t, strings.ReplaceAll(text, "10.1.0.21", "10.1.0.20"))}, next).Warnings; len(got) > 0 {
			t.Errorf("%+v, with another server: %v", c, got)
		}
	}
}

func TestConflictsThatAChangeBrings(t *testing.T) {
	const before = `
checks: {c: {tcp: {}}}
services: [{service: tcp://10.9.0.100:80, scheduler: mh, checks: [c], destinations: [{address: "10.1.0.21:80", weight: 1}, {address: "10.1.0.22:80"}]}]`
	for _, c := range []struct{ from, to, want string }{
		{"{tcp: {}}", "{udp: {}}", "does not use tcp"},
		{`"10.1.0.21:80"`, `"127.0.0.1:80", forward: masq`, "loopback"},
	} {
		old := state{table(t, before)}
		next := state{old.table.Replace(table(t, strings.Replace(before, c.from, c.to, 1)))}
		if got := Of(old, next).Warnings; !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
