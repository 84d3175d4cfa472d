package keepalived_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
)

func TestARPLimit(t *testing.T) {
	global := func(lines string) string { return "global_defs {\n" + lines + "\n}\n" }
	group := func(lines string) string { return "garp_group {\n" + lines + "\n}\n" }
	many := "vrrp_instance B {\ninterface eth0\nvirtual_router_id 9\nvirtual_ipaddress {\n" + repeated(19, "ADDRESS\n") + "}\n}\n"
	onEth1 := "vrrp_instance D {\ninterface eth1\nvirtual_router_id 7\nvirtual_ipaddress {\n192.0.2.77\n}\n}\n"
	ipv6 := "vrrp_instance C {\ninterface eth0\nvirtual_router_id 8\nvirtual_ipaddress {\n2001:db8::8\n}\n}\n"

	for _, c := range []struct {
		conf, limit string
		kind        keepalived.Kind
		note        string
	}{
		{conf: global("vrrp_garp_interval 0.05"), limit: "20"},
		{conf: global("vrrp_garp_interval 0.07"), limit: "14"},
		{conf: global("vrrp_garp_interval 0.0005"), limit: "2000"},
		{conf: global("vrrp_garp_interval 0.000001"), limit: "10000"},
		{conf: global("vrrp_garp_interval 0.1\nvrrp_garp_interval 0.02"), limit: "50"},
		{conf: group("garp_interval 0.02\ninterface eth0"), limit: "50"},
		{conf: group("garp_interval 0.02\ninterfaces {\neth0\neth1\n}"), limit: "25"},
		{global("vrrp_garp_interval 2"), "10", keepalived.Differs, "lowest vip.arp_limit"},
		{global("vrrp_garp_interval 0.01") + group("garp_interval 0.05\ninterface eth0"), "20", keepalived.Differs, "lowest rate"},
		{group("garp_interval 0.05\ninterface eth1"), "", keepalived.Dropped, "garp_interval"},
		{group("garp_interval 0.05\ninterface eth1") + onEth1, "20", keepalived.Differs, "also applies to eth0,"},
		{global("vrrp_garp_interval 0.01") + group("garp_interval 0.05\ninterface eth1"), "100", keepalived.Dropped, "garp_interval"},
		{global("vrrp_min_garp"), "14", keepalived.Differs, "still repeats"},
		{global("vrrp_min_garp true") + many, "26", keepalived.Differs, "at most 26"},
		{global("vrrp_min_garp false"), "", keepalived.Dropped, "vrrp_min_garp"},
		{global("vrrp_garp_interval 0"), "", keepalived.Dropped, "vrrp_garp_interval"},
		{global("vrrp_garp_interval soon"), "", keepalived.Ignored, `not "soon"`},
		{group("garp_interval 0.02"), "", keepalived.Ignored, "no interface"},
		{global("vrrp_gna_interval 0.1"), "", keepalived.Dropped, "vrrp_gna_interval"},
		{global("vrrp_gna_interval 0.1") + ipv6, "", keepalived.Lost, "IPv6"},
	} {
		im := convert(t, c.conf+vrrp("A", 5, ""), nil)
		checkNode(t, im.Nodes[0])

		got := strings.TrimPrefix(regexp.MustCompile(`arp_limit: \d+`).FindString(im.Nodes[0].YAML), "arp_limit: ")
		if got != c.limit {
			t.Errorf("%sthe limit is %q, want %q", c.conf, got, c.limit)
		}
		if c.note != "" && !noted(im, c.kind, c.note) {
			t.Errorf("%sno note has %q", c.conf, c.note)
		}
		if !strings.Contains(c.note, "also applies") && noted(im, keepalived.Differs, "also applies") {
			t.Errorf("%san interface with a rate is noted", c.conf)
		}
		if c.limit != "" && c.kind != keepalived.Dropped && (noted(im, keepalived.Dropped, "garp") || noted(im, keepalived.Lost, "")) {
			t.Errorf("%sa keyword is not converted", c.conf)
		}
	}
}
