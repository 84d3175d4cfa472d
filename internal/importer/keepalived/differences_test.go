package keepalived_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
)

func TestKeysAndNotesAboutClients(t *testing.T) {
	const (
		refuse  = "fail_open: never"
		remove  = "when_down: remove"
		drain   = "when_down: drain"
		stay    = "persistent_clients: stay"
		netmask = "netmask"

		damped   = "fails twice"
		leave    = "normally stay with a server of weight 0"
		inhibits = "persistent clients to a failed server"
		order    = "order in which the kernel got"
		fallback = "hash leads to a server of weight 0"
		quorum   = "no effect without checks"
		band     = "quorum plus hysteresis"
	)
	const tcp, group = "virtual_server 10.9.0.100 80 {;protocol TCP;", "virtual_server_group g {;10.9.0.100 80;};virtual_server group g {;protocol TCP;"
	const check, granular = "TCP_CHECK {;connect_port 80;};", "persistence_granularity 255.255.255.0;"
	for _, c := range []struct {
		service, server string
		want            []string
	}{
		{tcp, "", nil},
		{tcp, check, []string{refuse, remove}},
		{tcp + "protocol UDP;", check, []string{refuse, remove}},
		{"virtual_server fwmark 7 {;", check, []string{refuse, remove}},
		{tcp + "real_server 10.9.0.20 80 {;};};" + tcp, check, []string{refuse, remove}},
		{tcp + "sorry_server 10.9.0.29 80;", check, []string{refuse, remove}},
		{tcp + "sorry_server 10.9.0.21 80;", check, []string{remove, damped}},
		{tcp + "sorry_server 10.9.0.29 80;quorum 2;", "", []string{remove, quorum}},
		{tcp + "sorry_server 10.9.0.29 80;quorum 2;hysteresis 1;", check, []string{refuse, remove, band}},
		{tcp + "inhibit_on_failure;", check, []string{refuse, drain, damped}},
		{tcp + "inhibit_on_failure;persistence_timeout 60;", check, []string{refuse, drain, damped, leave, inhibits}},
		{tcp + "lb_algo sh;", "", []string{order, fallback}},
		{tcp + "lb_algo mh;mh-fallback;", check, []string{refuse, remove, order}},
		{tcp + granular, "", []string{stay, netmask}},
		{group + granular, "", []string{stay}},
	} {
		conf := c.service + "real_server 10.9.0.21 80 {;" + c.server + "};real_server 10.9.0.22 80 {;" + c.server + "};};"
		im := convert(t, strings.ReplaceAll(conf, ";", "\n"), nil)
		table, _, _ := strings.Cut(render(t, im), "---")

		keys := slices.DeleteFunc([]string{refuse, remove, drain, stay, netmask}, func(key string) bool { return !strings.Contains(table, key) })
		notes := slices.DeleteFunc([]string{damped, leave, inhibits, order, fallback, quorum, band}, func(text string) bool { return !noted(im, keepalived.Differs, text) })
		if got := append(keys, notes...); !slices.Equal(got, c.want) {
			t.Errorf("%s has %q, want %q", conf, got, c.want)
		}
	}
}

func TestNoNotesAboutTheClientsOfAServiceToDelete(t *testing.T) {
	const service = "virtual_server 10.9.0.100 3306 {;protocol TCP;persistence_timeout 60;real_server 10.9.0.1 3306 {;TCP_CHECK {;connect_port 3306;};};};"
	for source, want := range map[string]bool{"10.9.0.1": false, "10.9.0.2": true} {
		im := convert(t, vrrp("A", 100, "unicast_src_ip "+source)+strings.ReplaceAll(service, ";", "\n"), nil)
		if noted(im, keepalived.Differs, "What clients notice") != want {
			t.Errorf("on the host %s:\n%s", source, render(t, im))
		}
	}
}
