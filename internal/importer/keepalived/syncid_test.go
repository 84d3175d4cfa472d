package keepalived_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
)

func TestNotesFitTheTable(t *testing.T) {
	const instance = "vrrp_instance A {\ninterface eth0\nvirtual_router_id 5\nlvs_sync_daemon_interface eth1\nvirtual_ipaddress {\n192.0.2.1\n}\n}\n"
	service := func(kind, server string) string {
		return "virtual_server 192.0.2.1 80 {\nprotocol TCP\nlb_kind " + kind + "\nreal_server " + server + " 80 {\n}\n}\n"
	}
	for _, test := range []struct {
		text, note string
		want       bool
	}{
		{instance + service("DR", "192.0.2.9"), "--start-daemon", true},
		{instance, "--start-daemon", false},
		{instance + service("TUN", "2001:db8::9"), "--start-daemon", false},
		{instance + service("\u200bNAT", "192.0.2.9"), "invisible character (U+200B)", true},
		{instance + service("“NAT”", "192.0.2.9"), "typographic quote", true},
	} {
		im, err := keepalived.Read([]byte(test.text), "conf", keepalived.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if slices.ContainsFunc(im.Notes, func(n *keepalived.Note) bool { return strings.Contains(n.Reason, test.note) }) != test.want {
			t.Errorf("%s\na note with %q must be there: %v", test.text, test.note, test.want)
		}
	}
}
