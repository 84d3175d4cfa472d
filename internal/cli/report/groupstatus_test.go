package report

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestPrintGroups(t *testing.T) {
	node := func(name, reason string, traffic *api.GroupTraffic) api.NodeStatus {
		return api.NodeStatus{Name: name, Groups: []api.GroupStatus{{Name: "edge", Reason: reason, Traffic: traffic}}}
	}
	s := api.Status{
		Groups: []api.GroupSummary{{Name: "edge", Serving: []string{"d1", "d2"}, Reserve: []string{"d3", "d4", "d5"}, Unknown: []string{"d6"}}},
		Nodes: []api.NodeStatus{
			node("d1", "", &api.GroupTraffic{PacketsPerSecond: 812}), node("d2", "", &api.GroupTraffic{}),
			node("d3", "drained", nil), node("d4", "cold", nil), node("d5", "drained", nil),
			{Name: "d6"},
		},
	}
	var got strings.Builder
	if err := printGroups(&got, s); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(`GROUP  STATE    DIRECTORS (PACKETS/S)
edge   serving  d1 (812), d2 (0)
       reserve  d3, d5: drained
                d4: cold
       unknown  d6
`, got.String()); diff != "" {
		t.Error(diff)
	}
}
