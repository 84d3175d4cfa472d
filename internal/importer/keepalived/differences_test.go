package keepalived_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
)

func TestNotesAboutClients(t *testing.T) {
	const (
		refuse   = "to refuse clients, set health: {fail_open: never}"
		remove   = "to remove it, set health: {when_down: remove}"
		strict   = "comes closest to keepalived"
		reset    = "expire_nodest_conn"
		stay     = "persistent_clients: stay"
		inhibits = "persistent clients to a failed server"
		order    = "order in which the kernel got"
		fallback = "-fallback]"
		netmask  = "delete netmask"
		quorum   = "no effect without checks"
		band     = "quorum plus hysteresis"
	)
	all := []string{refuse, remove, strict, reset, stay, inhibits, order, fallback, netmask, quorum, band}
	const tcp, group = "virtual_server 10.9.0.100 80 {;protocol TCP;", "virtual_server_group g {;10.9.0.100 80;};virtual_server group g {;protocol TCP;"
	const check, granular = "TCP_CHECK {;connect_port 80;};", "persistence_granularity 255.255.255.0;"
	for _, c := range []struct {
		service, server string
		want            []string
	}{
		{tcp, "", nil},
		{tcp, check, []string{refuse, remove, strict, reset}},
		{tcp + "protocol UDP;", check, []string{refuse, strict, reset}},
		{"virtual_server fwmark 7 {;", check, []string{refuse, strict, reset}},
		{tcp + "sorry_server 10.9.0.29 80;", check, []string{remove, strict, reset}},
		{tcp + "sorry_server 10.9.0.21 80;", check, []string{remove, reset}},
		{tcp + "sorry_server 10.9.0.29 80;quorum 2;", "", []string{remove, quorum}},
		{tcp + "sorry_server 10.9.0.29 80;quorum 2;hysteresis 1;", check, []string{remove, strict, reset, band}},
		{tcp + "inhibit_on_failure;", check, []string{refuse, reset}},
		{tcp + "inhibit_on_failure;persistence_timeout 60;", check, []string{refuse, reset, stay, inhibits}},
		{tcp + "lb_algo sh;", "", []string{order, fallback}},
		{tcp + "lb_algo mh;", check, []string{refuse, remove, strict, reset, order, fallback}},
		{tcp + "lb_algo mh;mh-fallback;", check, []string{refuse, remove, strict, reset, order}},
		{tcp + granular, "", []string{stay}},
		{group + granular, "", []string{stay, netmask}},
	} {
		conf := c.service + "real_server 10.9.0.21 80 {;" + c.server + "};real_server 10.9.0.22 80 {;" + c.server + "};};"
		im := convert(t, strings.ReplaceAll(conf, ";", "\n"), nil)
		got := slices.DeleteFunc(slices.Clone(all), func(text string) bool { return !noted(im, keepalived.Differs, text) })
		if !slices.Equal(got, c.want) {
			t.Errorf("%s has the notes %q, want %q", conf, got, c.want)
		}
	}
}

func TestNoNotesAboutTheClientsOfAServiceToDelete(t *testing.T) {
	const service = "virtual_server 10.9.0.100 3306 {;protocol TCP;persistence_timeout 60;real_server 10.9.0.1 3306 {;TCP_CHECK {;connect_port 3306;};};};"
	for source, want := range map[string]bool{"10.9.0.1": false, "10.9.0.2": true} {
		im := convert(t, vrrp("A", 100, "unicast_src_ip "+source)+strings.ReplaceAll(service, ";", "\n"), nil)
		if noted(im, keepalived.Differs, "persistent_clients: stay") != want || noted(im, keepalived.Differs, "fail_open: never") != want {
			t.Errorf("on the host %s:\n%s", source, render(t, im))
		}
	}
}
