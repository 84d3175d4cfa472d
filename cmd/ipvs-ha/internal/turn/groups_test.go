package turn

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/api"
)

func TestTurnWaitsUntilOthersServe(t *testing.T) {
	for name, tt := range map[string]struct {
		other string
		group api.GroupSummary
		waits bool
	}{
		"it serves":        {api.GroupServing, api.GroupSummary{Serving: []string{"d1", "d2"}}, false},
		"it is still cold": {api.GroupReserve, api.GroupSummary{Serving: []string{"d1"}, Reserve: []string{"d2"}}, true},
		"serve: one":       {api.GroupReserve, api.GroupSummary{Serving: []string{"d1"}, Reserve: []string{"d2"}, ServeOne: true}, false},
		"nothing to lose":  {api.GroupWithdrawn, api.GroupSummary{Withdrawn: []string{"d1", "d2"}}, false},
	} {
		tt.group.Name = "edge"
		status := api.Status{Leader: "d1", Nodes: newDirectors("d1", "d2").nodes, Groups: []api.GroupSummary{tt.group}}
		status.Nodes[1].Groups = []api.GroupStatus{{Name: "edge", State: tt.other}}
		if err := (&Turn{Node: "d1"}).othersAreHealthy(status); (err != nil) != tt.waits {
			t.Errorf("%s: %v", name, err)
		}
	}
}
