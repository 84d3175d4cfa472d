package turn

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// grouped is a Cluster with a group, in which another director has just taken its turn.
type grouped struct {
	*directors
	t *testing.T
}

func (g grouped) Status(ctx context.Context) (api.Status, error) {
	s, err := g.directors.Status(ctx)
	s.Groups = []api.GroupSummary{{Name: "edge", ServeOne: true, Serving: []string{"d1"}}}
	return s, err
}

func (g grouped) Configure(_ context.Context, _ string, s api.MemberSettings) (api.MemberConfigured, error) {
	if *s.Drained && s.Exclusive {
		return api.MemberConfigured{}, errors.New("d2 is drained")
	}
	if *s.Drained {
		g.t.Error("two directors are drained")
	}
	return api.MemberConfigured{}, nil
}

func TestTurnNeverDrainsTwoWithGroups(t *testing.T) {
	turn := Turn{Client: grouped{newDirectors("d1", "d2"), t}, Node: "d1", Timeout: time.Second, Hold: noHold}
	if err := turn.Await(t.Context(), time.Millisecond, io.Discard); err == nil {
		t.Error("d1 has got its turn")
	}
}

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
