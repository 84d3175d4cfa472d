package servers

import (
	"encoding/json"
	"io"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/census"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestConnectionsOfSeveralDirectors(t *testing.T) {
	all := map[string]census.Counts{
		"d1": {Ordinary: api.Connections{Open: 100}, Spread: api.Connections{Open: 1}},
		"d2": {Ordinary: api.Connections{Open: 900, Receiving: 1}, Spread: api.Connections{Open: 2}}, // a standby's ordinary services carry nothing
		"d3": {Spread: api.Connections{Open: 4, Receiving: 1}},
	}
	for name, tt := range map[string]struct {
		settings, silent string
		drained          bool
		want             api.Connections
		problem          string
	}{
		"with sync":          {want: api.Connections{Node: "d3", Open: 104, Receiving: 1}},
		"without sync":       {settings: "sync: {enabled: false}", want: api.Connections{Node: "d3", Open: 107, Receiving: 1}},
		"silent":             {silent: "d3", problem: "d3 may still use the server"},
		"silent and drained": {silent: "d3", drained: true, want: api.Connections{Node: "d1", Open: 102}},
	} {
		node := nodetest.New(func(id, _ string, _ []byte) ([]byte, error) {
			if id == tt.silent {
				return nil, io.EOF
			}
			return json.Marshal(all[id])
		})
		node.Elect("d1", "d1")
		doc, err := configs.ParseTable([]byte(tt.settings+`
groups: {edge: {vips: [192.0.2.6], everywhere: true}}
services:
- {service: "tcp://192.0.2.6:80", destinations: [{address: "10.8.0.21:80", forward: tunnel}]}
- {service: "tcp://10.9.0.100:80", destinations: [{address: "10.8.0.21:80"}]}`), "table")
		if err == nil {
			_, err = node.Replica.Write(t.Context(), api.Write{ID: "a", Replace: &doc, Wait: api.WaitNone})
		}
		if err == nil {
			_, _, err = node.Replica.Propose(t.Context(), fsm.Command{V: fsm.Version, ID: "b", Request: fsm.Configure{{Node: "d3", Drained: &tt.drained}}})
		}
		if err != nil {
			t.Fatal(err)
		}
		got, err := NewInspector(node, node.Replica, nil).Connections(t.Context(), ipvs.Drain{Address: netip.MustParseAddr("10.8.0.21")}.Target())
		if got != tt.want || (err == nil) != (tt.problem == "") || err != nil && !strings.Contains(err.Error(), tt.problem) {
			t.Errorf("%s: %+v, %v, want %+v, %q", name, got, err, tt.want, tt.problem)
		}
		if tt.silent == "" {
			got, err = NewInspector(namesakes{node}, node.Replica, nil).Connections(t.Context(), ipvs.Drain{Address: netip.MustParseAddr("10.8.0.21")}.Target())
			if err != nil || got.Open != tt.want.Open {
				t.Errorf("%s, with one name: %+v, %v", name, got, err)
			}
		}
	}
}
