package traffic

import (
	"encoding/json"
	"io"
	"net/netip"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/nodetest"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestSharesAddUp: rates always do. Connections do only without sync, which gives each kernel all of them.
func TestSharesAddUp(t *testing.T) {
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("192.0.2.6:80"))
	node := nodetest.New(func(id, _ string, _ []byte) ([]byte, error) {
		if id == "d3" {
			return nil, io.EOF
		}
		return json.Marshal(Share{Services: []part[ipvs.ServiceKey]{{key, figures{Connections: 5, In: 500, Active: 20}}}})
	})
	for settings, open := range map[string]uint64{"": 20, "sync: {enabled: false}": 38} {
		doc, err := configs.ParseTable([]byte(settings+"\ngroups: {edge: {vips: [192.0.2.6], everywhere: true}}\nservices: [{service: 'tcp://192.0.2.6:80'}]"), "table")
		if err != nil {
			t.Fatal(err)
		}
		table, err := doc.Table()
		if err != nil {
			t.Fatal(err)
		}
		l := load{
			effective: ipvs.Effective{}.WithTable(table), others: askOthers(t.Context(), node, table, nil, 0, Question{}),
			traffic: ipvs.Traffic{key: {Rates: ipvs.Rates{Connections: 2, InBytes: 200}, Destinations: []ipvs.DestinationTraffic{{ActiveConnections: 18}}}},
		}
		got := l.state(table.Service(key))
		if got.ConnectionsPerSecond != 7 || got.IncomingBytesPerSecond != 700 || got.Open != open || !slices.Equal(l.others.unknown, []string{"d3"}) {
			t.Errorf("%q: %+v without %v, want 7 and 700 a second and %d open, without d3", settings, got, l.others.unknown, open)
		}
	}
}
