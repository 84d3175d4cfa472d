package turn

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// withWeb returns a pair in which owner serves the group web, and the directors have these parts in it.
func withWeb(owner string, shares ...api.GroupShare) api.Status {
	s := api.Status{Leader: "d1", Nodes: newDirectors("d1", "d2").nodes, Groups: []api.GroupSummary{{Name: "web", OneOwner: true, Serving: []string{owner}}}}
	for i, share := range shares {
		g := api.GroupStatus{Name: "web", OneOwner: true, State: api.GroupWithdrawn, Eligible: share.Obstacles == nil, Share: &share}
		if s.Nodes[i].Name == owner {
			g.State, share.Serving = api.GroupServing, &api.Serving{Node: owner}
		} else if g.Eligible {
			s.Groups[0].Standby = append(s.Groups[0].Standby, s.Nodes[i].Name)
		}
		s.Nodes[i].Groups = []api.GroupStatus{g}
	}
	return s
}

func TestTurnWithOwnedGroups(t *testing.T) {
	fit, cold := api.GroupShare{}, api.GroupShare{Obstacles: []string{"cold"}}
	primary, replica := api.GroupShare{Primary: api.PrimaryYes}, api.GroupShare{Primary: api.PrimaryNo, Obstacles: []string{"not the primary"}}
	for name, tt := range map[string]struct {
		status      api.Status
		waits, stay bool // stay: the group may stay after the drain
	}{
		"a standby":                           {withWeb("d1", fit, fit), false, false},
		"a cold standby":                      {withWeb("d1", fit, cold), true, false},
		"another owner":                       {withWeb("d2", cold, fit), false, false},
		"its own primary":                     {withWeb("d1", primary, replica), false, true},
		"two primaries":                       {withWeb("d1", primary, primary), true, true},
		"two primaries, and no owner is seen": {withWeb("", primary, primary), true, true},
		"the other of two primaries":          {withWeb("d2", primary, primary), false, true},
	} {
		if err := (&Turn{Node: "d1"}).othersAreHealthy(tt.status); (err != nil) != tt.waits {
			t.Errorf("%s: %v", name, err)
		}
		if got := mayStayUnserved(tt.status.Nodes[0], tt.status); got != tt.stay {
			t.Errorf("%s: may stay: %v", name, got)
		}
	}
}
