package keepalived_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
)

func TestNotesAboutGroupsAndNAT(t *testing.T) {
	const (
		nft     = "global_defs {;nftables_ipvs;};"
		sticky  = ";};virtual_server group web {;lb_kind DR;protocol TCP;persistence_timeout 600;real_server 10.9.0.21 {;};};"
		group   = "virtual_server_group web {;10.9.0.100 80;"
		router  = "vrrp_instance a {;interface eth0;virtual_router_id 1;virtual_ipaddress {;10.9.0.100;};"
		service = "};virtual_server 10.9.0.100 80 {;lb_kind NAT;protocol TCP;real_server 10.9.0.12 80 {;};};"
	)
	for _, c := range []struct {
		file, text string
		want       keepalived.Kind
	}{
		{nft + group + "10.9.0.100 443" + sticky, "two servers", keepalived.Lost},
		{group + "10.9.0.100 443" + sticky, "two servers", ""},
		{nft + group + sticky, "two servers", ""},
		{nft + group + sticky, "one fwmark service", keepalived.Differs},
		{group + "fwmark 1" + sticky, "sets the mark", keepalived.Todo},
		{router + "unicast_peer {;10.9.0.12;};" + service, "snat: auto", keepalived.Todo},
		{router + "unicast_peer {;10.9.0.12;};" + strings.Replace(service, "10.9.0.100 80", "fwmark 1", 1), "use forward: droute, or else masquerade the clients with your own rule", keepalived.Todo},
		{router + strings.Replace(service, "100 80 {", "100 0 {;persistence_timeout 60", 1), "snat", ""},
		{router + strings.Replace(service, "TCP", "SCTP", 1), "snat", ""},
		{router + strings.Replace(service, "TCP", "UDP;ops", 1), "snat", ""},
		{router + service, "snat: auto", keepalived.Differs},
		{router + strings.Replace(service, "10.9.0.12", "10.1.0.21", 1), "snat: auto", ""},
	} {
		im, err := keepalived.Read([]byte(strings.ReplaceAll(c.file, ";", "\n")), "file", keepalived.Options{})
		if err != nil {
			t.Fatal(err)
		}
		var got keepalived.Kind
		if i := slices.IndexFunc(im.Notes, func(n *keepalived.Note) bool { return strings.Contains(n.Reason, c.text) }); i >= 0 {
			got = im.Notes[i].Kind
		}
		if got != c.want || im.Incomplete != nil {
			t.Errorf("%+v: %q, %v", c, got, im.Incomplete)
		}
	}
}
