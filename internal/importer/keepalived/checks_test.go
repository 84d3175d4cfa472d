package keepalived_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
)

// manyServers returns a configuration with that many real servers. In check, {{n}} is the server's number.
func manyServers(count int, check string) []byte {
	var b strings.Builder
	b.WriteString("vrrp_instance A {\ninterface eth0\nvirtual_router_id 7\nvirtual_ipaddress {\n10.9.0.100\n}\n}\nvirtual_server 10.9.0.100 80 {\nprotocol TCP\n")
	for i := range count {
		fmt.Fprintf(&b, "real_server 10.1.%d.%d 80 {\n%s\n}\n", i/250, i%250+1, strings.ReplaceAll(check, "{{n}}", fmt.Sprint(i+1)))
	}
	return []byte(b.String() + "}\n")
}

// TestManyChecks checks that the output stays valid at each limit, and that a note names what is left out.
func TestManyChecks(t *testing.T) {
	for _, test := range []struct {
		name, check string
		servers     int
		lost        string
	}{
		{"bytes", "HTTP_GET {\nurl {\npath /health/ready\nvirtualhost customer{{n}}.example.org\n}\n}", 1000, "at most 1000 different checks"},
		{"number", "TCP_CHECK {\nconnect_port {{n}}\n}", 1100, "at most 1000 different checks"},
		{"arguments", "MISC_CHECK {\nmisc_path \"/bin/check {{n}}\"\n}", 200, ""},
		{"programs", "MISC_CHECK {\nmisc_path /bin/check{{n}}\n}", 70, "at most 64 commands"},
		{"sources", "TCP_CHECK {\nbindto 10.2.0.{{n}}\n}", 70, "at most 64 sources"},
	} {
		t.Run(test.name, func(t *testing.T) {
			im, err := keepalived.Read(manyServers(test.servers, test.check), "keepalived.conf", keepalived.Options{})
			if err != nil {
				t.Fatal(err)
			}
			if table, err := im.Document.Table(); err != nil || table.Destinations() != test.servers {
				t.Errorf("the table has %d destinations, want %d: %v", table.Destinations(), test.servers, err)
			}
			checkNode(t, im.Nodes[0])
			lost := slices.ContainsFunc(im.Notes, func(n *keepalived.Note) bool {
				return n.Kind == keepalived.Lost && strings.Contains(n.Reason, test.lost)
			})
			if lost != (test.lost != "") || !lost && len(im.Document.Checks) != test.servers {
				t.Errorf("%d checks; a loss is noted: %t, want %q", len(im.Document.Checks), lost, test.lost)
			}
		})
	}
}

func BenchmarkServers(b *testing.B) {
	for _, count := range []int{1000, 10000} {
		data := manyServers(count, "TCP_CHECK {\nconnect_timeout 3\n}")
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := keepalived.Read(data, "keepalived.conf", keepalived.Options{}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
